package pool

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// mount is a line of mountinfo.
type mount struct{ device, root, point, source, options string }

// mountOf returns the mount that has a directory, the directory's path in its file system, and all mounts.
func mountOf(dir string) (own mount, path string, all []mount, err error) {
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return own, "", nil, err
	}
	text, err := os.ReadFile("/proc/self/mountinfo")
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	for line := range strings.Lines(string(text)) {
		f := strings.Split(line, " ")
		m := mount{device: f[2], root: unescape(f[3]), point: unescape(f[4]), source: f[len(f)-2]}
		m.options = strings.TrimSpace(f[len(f)-1])
		if rest, ok := below(m.point, dir); ok && len(m.point) >= len(own.point) {
			own, path = m, filepath.Join(m.root, rest)
		}
		all = append(all, m)
	}
	return own, path, all, err
}

func below(dir, path string) (rest string, ok bool) {
	return strings.CutPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// locate finds out what the mounted pool takes its room from.
func (p *Pool) locate() error {
	own, _, _, err := mountOf(p.Dir)
	if err != nil {
		return err
	}
	outer, _, _, err := mountOf(filepath.Dir(p.Dir))
	if p.sharesDisk = own.device == outer.device; backs(p.image(), own.source) {
		p.device = own.source
	}
	return err
}

// receivePath returns another path of a directory, if its mount is that of a plain directory, as
// with Pool=. "btrfs receive" finds an increment's parent only below the mount of a subvolume.
func receivePath(dir string) (string, error) {
	own, path, all, err := mountOf(dir)
	if err != nil || isSubvolume(own.point) {
		return dir, err
	}
	for _, m := range all {
		if rest, ok := below(m.root, path); ok && m.device == own.device {
			if other := filepath.Join(m.point, rest); isSubvolume(m.point) && sameFile(dir, other) {
				return other, nil
			}
		}
	}
	return "", fmt.Errorf("%s is a bind mount from a file system that is not mounted itself; mount that, or give the pool a disk with Pool=", own.point)
}

func isSubvolume(path string) bool {
	var st unix.Stat_t
	return unix.Lstat(path, &st) == nil && st.Ino == topInode
}

func sameFile(a, b string) bool {
	one, err := os.Stat(a)
	other, missing := os.Stat(b)
	return err == nil && missing == nil && os.SameFile(one, other)
}
