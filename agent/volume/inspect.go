package volume

import (
	"strings"

	"github.com/clusterd/clusterd/agent/hook/probe"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
)

// Inspect looks at a directory of the machine. It returns false if the file system does not answer.
//
// It also looks where systemd keeps the state of a dynamic user. A directory that has just arrived
// there gets its link only at the unit's start.
func (s *Store) Inspect(dir string) (found volumehook.Directory, isKnown bool) {
	found.IsOnNetwork, isKnown = s.finder.IsOnNetwork(dir)
	if !isKnown || found.IsOnNetwork {
		found.Disk = networkDisk
		return found, isKnown
	}
	found.IsEmpty, isKnown = s.finder.IsEmpty(dir)
	if name, mayBeState := strings.CutPrefix(dir, "/var/lib/"); mayBeState && found.IsEmpty {
		found.IsEmpty, isKnown = s.finder.IsEmpty("/var/lib/private/" + name)
	}
	if isKnown { // the file system has just answered
		found.Disk = probe.Disk(dir)
	}
	return found, isKnown
}

// networkDisk stands for all network file systems, since most of them have no lasting ID.
const networkDisk = 1

// Disk returns a number for the disk that has the named volumes.
func (s *Store) Disk() uint64 { return probe.Disk(s.dir.Path("volumes")) }
