//go:build linux

package doctor

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/requirements"
)

// partialCopies finds what interrupted moves of volumes have left.
func partialCopies(dir *store.Dir) (found []Finding) {
	names, _ := dir.PartialCopies().List() // only root may look
	for _, name := range names {
		lock, err := dir.PartialCopies().Lock(name)
		if err != nil { // its move is under way
			continue
		}
		lock.Close()
		found = append(found, Finding{
			About: "volumes", Grade: Doubt, Is: fmt.Sprintf("an interrupted move has left a partial copy of %s", name),
			Fix: fmt.Sprintf("repeat clusterctl volume move, or discard the copy: clusterctl volume rm %s%s", store.PartialPrefix, name),
		})
	}
	return found
}

// poolSupport finds a machine that has btrfs-progs, and still can't make a pool.
func poolSupport() []Finding {
	err := requirements.CheckKernel("/dev", "/var/lib/nsrun/pool", "")
	if err == nil || !requirements.HasPrograms() {
		return nil
	}
	why, fix, _ := strings.Cut(err.Error(), "; ")
	return []Finding{{About: "volumes", Grade: Doubt, Is: "units with Copies= or Backup= can't run here: " + why, Fix: fix}}
}
