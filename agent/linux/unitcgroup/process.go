package unitcgroup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// EventsOf returns the path of cgroup.events of a unit, given one of its processes; empty if it is none of them.
func EventsOf(pid int, unit string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // it may have ended
	for line := range strings.Lines(string(text)) {
		path, isUnified := strings.CutPrefix(strings.TrimSpace(line), "0::")
		names := strings.Split(path, "/")
		if i := slices.IndexFunc(names, func(name string) bool { return isOf(name, unit) }); isUnified && i >= 0 {
			return filepath.Join(Root(), filepath.Join(names[:i+1]...), "cgroup.events")
		}
	}
	return ""
}

// IsFrozen reads the content of cgroup.events.
func IsFrozen(events []byte) bool { return bytes.Contains(events, []byte("frozen 1")) }

// isOf says that a cgroup has the name of a unit. That of cpu.service is _cpu.service.
func isOf(cgroup string, unit string) bool {
	return strings.TrimPrefix(cgroup, "_") == strings.TrimPrefix(unit, "_")
}
