package unitcgroup

import (
	"os"
	"path/filepath"
	"strings"
)

// Root is where that hierarchy is mounted.
func Root() string {
	const hybrid = "/sys/fs/cgroup/unified"
	if _, err := os.Stat(filepath.Join(hybrid, "cgroup.procs")); err == nil {
		return hybrid
	}
	return "/sys/fs/cgroup"
}

// Find searches the slices below dir. It is empty if the unit has no cgroup.
func Find(dir string, unit string) string {
	entries, _ := os.ReadDir(dir) // a slice may have just ended
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if isOf(e.Name(), unit) {
			return path
		}
		if !strings.HasSuffix(e.Name(), ".slice") {
			continue
		}
		if found := Find(path, unit); found != "" {
			return found
		}
	}
	return ""
}
