package volume

import (
	"strings"

	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
)

// Inspect looks at a directory of the machine. It returns false if the file system does not answer.
//
// It also looks where systemd keeps the state of a dynamic user. A directory that has just arrived
// there gets its link only at the unit's start.
func (s *Store) Inspect(dir string) (found volumehook.Directory, isKnown bool) {
	found.IsOnNetwork, isKnown = s.finder.IsOnNetwork(dir)
	if !isKnown || found.IsOnNetwork {
		return found, isKnown
	}
	name, mayBeState := strings.CutPrefix(dir, "/var/lib/")
	found.IsEmpty = s.finder.IsEmpty(dir) && (!mayBeState || s.finder.IsEmpty("/var/lib/private/"+name))
	return found, true
}
