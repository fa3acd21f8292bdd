package sockets

import (
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/clusterd/clusterd/agent/linux/unitcgroup"
	"github.com/clusterd/clusterd/unit"
)

// IsOfOthers reports whether a TCP port is known to have listeners, and none that a unit has made.
func IsOfOthers(port uint16, u unit.Name) bool {
	listeners := At("tcp", port, Listening)
	isUnknown := func(s Socket) bool { return s.Cgroup <= 1 } // without the hierarchy, all are in its root
	if len(listeners) == 0 || slices.ContainsFunc(listeners, isUnknown) {
		return false
	}
	isOwn := false
	// A unit without processes has no cgroup, and one below it may just end.
	_ = filepath.WalkDir(unitcgroup.Find(unitcgroup.Root(), string(u)), func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			isOwn = isOwn || slices.ContainsFunc(listeners, func(s Socket) bool { return HasID(e, s.Cgroup) })
		}
		return nil
	})
	return !isOwn
}

// HasID reports whether a directory is the cgroup with an ID.
func HasID(cgroup fs.DirEntry, id uint64) bool {
	info, err := cgroup.Info()
	return err == nil && info.Sys().(*syscall.Stat_t).Ino == id
}
