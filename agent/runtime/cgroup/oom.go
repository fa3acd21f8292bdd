package cgroup

import (
	"path"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// OOMKills returns how many processes of a unit's cgroup the kernel has killed for lack of
// memory. pid is one of its processes, or "self". It is false if that isn't counted.
func OOMKills(pid, unit string) (uint32, bool) {
	groups, _ := kvfile.ReadFile("/proc/" + pid + "/cgroup")
	file := oomFile(string(groups), unit)
	if file == "" {
		return 0, false
	}
	text, _ := kvfile.ReadFile(file)
	_, rest, _ := strings.Cut(string(text), "\noom_kill ")
	number, _, _ := strings.Cut(rest, "\n")
	kills, err := strconv.ParseUint(number, 10, 32)
	return uint32(kills), err == nil
}

// oomFile returns the file that counts a unit's kills, given the /proc/PID/cgroup of one of its
// processes. It is empty if the unit has no group of its own for memory.
func oomFile(groups, unit string) string {
	top, dir, name := Root, "", "memory.events"
	for _, g := range parse(groups) {
		if strings.Contains(","+g.controllers+",", ",memory,") {
			top, dir, name = path.Join(Root, g.controllers), g.path, "memory.oom_control"
			break
		}
		if g.controllers == "" {
			dir = g.path
		}
	}
	// systemd puts _ before a name that could be taken for a file of the kernel's.
	for _, own := range []string{unit, "_" + unit} {
		if slice, _, ok := strings.Cut(dir+"/", "/"+own+"/"); ok {
			return path.Join(top, slice, own, name)
		}
	}
	return ""
}
