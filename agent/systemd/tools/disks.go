package tools

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/api"
)

const poolDir = "/var/lib/nsrun/pool"

// disksUsage lists the file systems below root to which the cluster writes, each once.
func disksUsage(root string) (disks []api.DiskUsage) {
	dirs := []string{"/", "/var", "/var/lib/clusterd", "/var/lib/nsrun", "/var/lib/nsrun/volumes"}
	// A pool in a file grows on demand, so it always looks nearly full. Its room is that of its disk.
	if _, err := os.Stat(filepath.Join(root, poolDir+".img")); err != nil {
		dirs = append(dirs, poolDir)
	}
	seen := map[unix.Fsid]bool{}
	for _, dir := range dirs {
		disk, err := machine.DiskOf(filepath.Join(root, dir))
		if err != nil || seen[disk.ID] { // most directories are made at their first use
			continue
		}
		seen[disk.ID] = true
		disks = append(disks, api.DiskUsage{Dir: dir, Used: disk.UsedBytes, Free: disk.FreeBytes})
	}
	return disks
}
