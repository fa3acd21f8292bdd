package cgroup

import (
	"strings"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Layout says how a machine's cgroups are mounted.
type Layout string

// The known layouts.
const (
	None   Layout = "none"
	V1     Layout = "v1"
	Hybrid Layout = "hybrid"
	V2     Layout = "v2"
)

// Here finds out the layout, and which group of v2 we are in; that may be empty.
func Here() (layout Layout, group string) {
	mounts, err := mounttable.Read()
	if err != nil {
		return None, ""
	}
	layout = layoutOf(mounts)
	own, err := kvfile.ReadFile("/proc/self/cgroup")
	if err != nil || layout == None {
		return layout, ""
	}
	for _, g := range parse(string(own)) {
		if g.controllers == "" {
			return layout, g.path
		}
	}
	return layout, ""
}

// layoutOf reads the layout from a table of mounts.
func layoutOf(mounts []mounttable.Mount) Layout {
	v1, v2 := false, false
	for _, m := range mounts {
		if strings.HasPrefix(m.Point, Root) {
			v1 = v1 || m.Type == "cgroup"
			v2 = v2 || m.Type == "cgroup2"
		}
	}
	switch {
	case v1 && v2:
		return Hybrid
	case v1:
		return V1
	case v2:
		return V2
	}
	return None
}
