package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// LimitMemory bounds the processes and caches of a machine until it is off. Its /proc/meminfo stays the host's.
func (l *Lab) LimitMemory(machine string, sizeBytes int64) error {
	hs, err := hierarchies()
	if err != nil {
		return err
	}
	for _, h := range hs {
		for _, name := range []string{"memory.limit_in_bytes", "memory.max"} {
			if file := filepath.Join(h.Mount, l.machineCgroup(machine), name); exists(file) {
				return os.WriteFile(file, []byte(strconv.FormatInt(sizeBytes, 10)), 0)
			}
		}
	}
	return fmt.Errorf("limit the memory of %s: its cgroup has no memory controller", machine)
}
