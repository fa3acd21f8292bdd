package runtime

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/unit/run"
)

// below returns file's path relative to dir, "" for dir itself, if it is there.
func below(dir, file string) (rest string, ok bool) {
	if file == dir {
		return "", true
	}
	return strings.CutPrefix(file, strings.TrimSuffix(dir, "/")+"/")
}

// on returns the mount that a file is on: among the mounts on its path, the one
// with the longest path, and among equals the latest.
func on(mounts []mounttable.Mount, file string) *mounttable.Mount {
	var found *mounttable.Mount
	for i := range mounts {
		if _, ok := below(mounts[i].Point, file); ok && (found == nil || len(mounts[i].Point) >= len(found.Point)) {
			found = &mounts[i]
		}
	}
	return found
}

// mountsAt returns the mount that a path is on, as if it were mounted there, then those
// below the path.
func mountsAt(mounts []mounttable.Mount, file string) []mounttable.Mount {
	first := mounttable.Mount{Point: file, Type: "an unknown kind"}
	if m := on(mounts, file); m != nil {
		first.Type = m.Type
	}
	all := []mounttable.Mount{first}
	for _, m := range mounts {
		if rest, ok := below(file, m.Point); ok && rest != "" {
			all = append(all, m)
		}
	}
	return all
}

// names are all the paths by which what is at dir on mount m is visible.
func names(mounts []mounttable.Mount, m *mounttable.Mount, dir string) []string {
	rest, _ := below(m.Point, dir)
	inside := path.Join(m.Root, rest)
	var list []string
	for _, other := range mounts {
		if rest, ok := below(other.Root, inside); ok && other.Device == m.Device {
			list = append(list, path.Join(other.Point, rest))
		}
	}
	return list
}

// kernelTypes are file systems in which writes control the kernel.
var kernelTypes = []string{
	"proc", "sysfs", "cgroup", "cgroup2", "debugfs", "tracefs", "securityfs", "configfs", "efivarfs", "bpf", "pstore", "binfmt_misc", "selinuxfs",
}

// checkVolume refuses a volume that, under another name or with what is mounted
// below it, is what [run.CheckSource] refuses, or lets the container write into the
// kernel's own file systems. A path alone doesn't tell: see mount --bind.
func checkVolume(mounts []mounttable.Mount, v Volume) error {
	check := func(m *mounttable.Mount, dir string) error {
		if slices.Contains(kernelTypes, m.Type) && !v.ReadOnly {
			return fmt.Errorf("%s: would let the container write into %s (%s), which gives control of this machine's kernel; bind it read-only: %s:%s:ro",
				v.Source, dir, m.Type, v.Source, v.Target)
		}
		for _, name := range names(mounts, m, dir) {
			if err := run.CheckSource(name); err != nil {
				return fmt.Errorf("%s, which is %w", v.Source, err)
			}
		}
		return nil
	}
	if m := on(mounts, v.Source); m != nil {
		if err := check(m, v.Source); err != nil {
			return err
		}
	}
	for i := range mounts {
		if rest, ok := below(v.Source, mounts[i].Point); ok && rest != "" {
			if err := check(&mounts[i], mounts[i].Point); err != nil {
				return err
			}
		}
	}
	return nil
}
