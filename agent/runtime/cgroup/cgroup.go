package cgroup

import (
	"errors"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Root is where all of them are mounted.
const Root = "/sys/fs/cgroup"

// group is a process's group in one hierarchy.
type group struct {
	controllers string // as the kernel writes them: cpu,cpuacct or name=systemd; empty is v2
	path        string // from the top, or from that of our cgroup namespace
}

// hidden says that a group is out of our cgroup namespace's sight: nobody can go there.
func (g group) hidden() bool { return strings.HasPrefix(g.path, "/..") }

// parse reads the text of /proc/PID/cgroup.
func parse(text string) (all []group) {
	for line := range strings.Lines(text) {
		if f := strings.SplitN(strings.TrimRight(line, "\n"), ":", 3); len(f) == 3 {
			all = append(all, group{f[1], f[2]})
		}
	}
	return all
}

// Apart compares two texts of /proc/PID/cgroup, ours and another process's, and returns
// the directories of its groups that aren't ours too, one per hierarchy, with that of v2
// returned separately. unified is where v2 is mounted.
func Apart(own, its, unified string) (v2 string, v1 []string) {
	ours := map[string]string{}
	for _, g := range parse(own) {
		ours[g.controllers] = g.path
	}
	for _, g := range parse(its) {
		switch {
		case g.path == ours[g.controllers], g.hidden(), strings.HasSuffix(g.path, " (deleted)"):
		case g.controllers == "":
			v2 = path.Join(unified, g.path)
		default:
			v1 = append(v1, path.Join(Root, strings.TrimPrefix(g.controllers, "name="), g.path))
		}
	}
	return v2, v1
}

// Unified returns the directory of a process's group of v2.
func Unified(pid string) (string, error) {
	own, err := kvfile.ReadFile("/proc/" + pid + "/cgroup")
	if err != nil {
		return "", err
	}
	for _, g := range parse(string(own)) {
		if g.controllers != "" {
			continue
		}
		if g.path == "/" {
			return "", errors.New("the machine's root cgroup can't be delegated; run it in a unit")
		}
		for _, top := range []string{Root, Root + "/unified"} {
			var st unix.Statfs_t
			if unix.Statfs(top, &st) == nil && st.Type == unix.CGROUP2_SUPER_MAGIC {
				return top + g.path, nil
			}
		}
	}
	return "", errors.New("this machine has no cgroup v2")
}
