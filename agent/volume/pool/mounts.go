package pool

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
)

// mountOf returns the mount that has a directory, the directory's path in its file system, and all mounts.
func mountOf(dir string) (own mounttable.Mount, path string, all []mounttable.Mount, err error) {
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return own, "", nil, err
	}
	all, err = mounttable.Read()
	for _, m := range all {
		if rest, ok := below(m.Point, dir); ok && len(m.Point) >= len(own.Point) {
			own = m
			path = filepath.Join(m.Root, rest)
		}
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
	p.sharesDisk = own.Device == outer.Device
	if backs(p.image(), own.Source) {
		p.device = own.Source
	}
	return err
}

// receivePath returns another path of a directory, if its mount is that of a plain directory, as
// with Pool=. "btrfs receive" finds an increment's parent only below the mount of a subvolume.
func receivePath(dir string) (string, error) {
	own, path, all, err := mountOf(dir)
	if err != nil || isSubvolume(own.Point) {
		return dir, err
	}
	for _, m := range all {
		if rest, ok := below(m.Root, path); ok && m.Device == own.Device {
			if other := filepath.Join(m.Point, rest); isSubvolume(m.Point) && sameFile(dir, other) {
				return other, nil
			}
		}
	}
	return "", fmt.Errorf("%s is a bind mount from a file system that is not mounted itself; mount that, or give the pool a disk with Pool=", own.Point)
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
