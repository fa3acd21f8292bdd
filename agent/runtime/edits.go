package runtime

import (
	"fmt"
	"strconv"
	"strings"
)

// Edits are what devices of the Container Device Interface add to a container. nsrun-device
// prints them as JSON.
type Edits struct {
	Devices  []Device
	Volumes  []Volume
	Tmpfs    []Tmpfs
	Env      []string // NAME=value
	Groups   []uint32
	Hooks    []Hook
	Warnings []string // for the user
}

// Apply adds edits to s. Their variables replace those that s has.
func (s *Spec) Apply(e Edits) {
	s.Devices = append(s.Devices, e.Devices...)
	s.Volumes = append(s.Volumes, e.Volumes...)
	s.Tmpfs = append(s.Tmpfs, e.Tmpfs...)
	s.Hooks = append(s.Hooks, e.Hooks...)
	for _, entry := range e.Env {
		name, value, _ := strings.Cut(entry, "=")
		s.Env = SetEnv(s.Env, name, value)
	}
	for _, gid := range e.Groups {
		s.Groups = append(s.Groups, strconv.FormatUint(uint64(gid), 10))
	}
}

// Ownership is the owner and mode of a device node in the container.
type Ownership struct{ UID, GID, Mode uint32 }

// checkOwnership says whether a device can have the Ownership that it asks for.
func (d Device) checkOwnership() error {
	switch {
	case d.Ownership == nil:
	case !Root():
		return fmt.Errorf("device %s: only root can give it another owner or mode; start the container as root", d.Source)
	case d.restricted():
		return fmt.Errorf("device %s: it can't have both limited permissions and another owner or mode; take one of them out of its CDI file", d.Source)
	case max(d.Ownership.UID, d.Ownership.GID) >= strangerID:
		return fmt.Errorf("device %s: a container has no ids above %d; give it another owner in its CDI file", d.Source, strangerID-1)
	}
	return nil
}
