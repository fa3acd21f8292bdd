package cgroup

import (
	"strings"

	"github.com/clusterd/clusterd/agent/kvfile"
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
	mounts, err := kvfile.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return None, ""
	}
	layout = layoutOf(string(mounts))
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
func layoutOf(mountinfo string) Layout {
	v1, v2 := false, false
	for line := range strings.Lines(mountinfo) {
		at, rest, _ := strings.Cut(line, " - ")
		f := strings.Fields(at)
		kind, _, _ := strings.Cut(rest, " ")
		if len(f) < 5 || !strings.HasPrefix(f[4], Root) {
			continue
		}
		v1, v2 = v1 || kind == "cgroup", v2 || kind == "cgroup2"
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
