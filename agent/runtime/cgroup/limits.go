package cgroup

import (
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Hierarchy is a tree of cgroup v1, with the group of it that a process is in.
type Hierarchy struct {
	Controllers string // as the kernel writes them: cpu,cpuacct
	Dir         string // that group's directory
	Whole       bool   // the group is the tree's top: it has no limits, and everybody's groups are below it
}

// limiting are the controllers of v1 that tell a program what it may use. A JVM
// looks at none if one of the first four is missing.
var limiting = []string{"cpu", "cpuacct", "cpuset", "memory", "pids"}

// Unlimited lists, by controller, the files that programs read first, with their
// content when there is no limit.
var Unlimited = map[string][2]string{
	"cpu":    {"cpu.cfs_quota_us", "-1\n"},
	"memory": {"memory.limit_in_bytes", "9223372036854771712\n"},
}

// Hierarchies returns the trees with a limiting controller, by the text of
// /proc/self/cgroup.
func Hierarchies(own string) (list []Hierarchy) {
	for _, g := range parse(own) {
		if g.hidden() || g.controllers == "pids" && g.path == "/" {
			continue
		}
		if slices.ContainsFunc(strings.Split(g.controllers, ","), func(c string) bool { return slices.Contains(limiting, c) }) {
			list = append(list, Hierarchy{Controllers: g.controllers, Dir: path.Join(Root, g.controllers, g.path), Whole: g.path == "/"})
		}
	}
	return list
}

// Limits returns this process's hierarchies that are mounted in the usual place.
// There are none unless memory or processors are limited: showing them takes time, and
// what is shown would say that there is no limit.
func Limits() []Hierarchy {
	own, err := kvfile.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil
	}
	list := Hierarchies(string(own))
	if !slices.ContainsFunc(list, Hierarchy.limits) {
		return nil
	}
	return slices.DeleteFunc(list, func(h Hierarchy) bool {
		var fs unix.Statfs_t
		return unix.Statfs(h.Dir, &fs) != nil || fs.Type != unix.CGROUP_SUPER_MAGIC
	})
}

// limits says whether the group, or one above it, limits memory or processors.
func (h Hierarchy) limits() bool {
	top := path.Join(Root, h.Controllers)
	for _, c := range strings.Split(h.Controllers, ",") {
		if c == "cpuset" && !h.Whole {
			return true
		}
		file, ok := Unlimited[c]
		for dir := h.Dir; ok && len(dir) > len(top); dir = path.Dir(dir) {
			if text, err := kvfile.ReadFile(dir + "/" + file[0]); err == nil && string(text) != file[1] {
				return true
			}
		}
	}
	return false
}
