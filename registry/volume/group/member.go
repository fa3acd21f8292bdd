package group

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Member is what counts of a unit's file.
type Member struct {
	Name     unit.Name
	Options  unit.Options
	Requires []unit.Name // as from unit.File.Required
	Volumes  []string    // as from unit.File.Volumes; directories are ignored
	Mount    Mount       // of a .volume file
}

// MemberOf reads a unit from its file as systemd gets it. Leave out the units of overlay networks:
// requiring one ties nothing.
func MemberOf(name unit.Name, rendered *unit.File) (Member, error) {
	options, err := rendered.Options(name)
	return Member{name, options, rendered.Required(name), rendered.Volumes(name), MountOf(name, rendered)}, err
}

// Asks says that the unit has Copies=, or a key that implies it.
func (m Member) Asks() bool { return m.Options.Replication().Copies > 0 }

// Tied returns the names with which the unit says that it must share a machine.
func (m Member) Tied() (names []unit.Name) {
	for _, name := range m.Requires {
		names = append(names, m.Name.Companion(name))
	}
	for _, name := range m.Options.MachineOf {
		names = append(names, unit.Name(name))
	}
	return names
}

// shared leaves out the volumes of which each machine has its own.
func (m Member) shared() (volumes []string) {
	for _, written := range m.Volumes {
		if m.Options.SharesVolume(m.Name, written) {
			volume, _ := m.Name.Expand(written) // unit.File.Volumes has tried that
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// Mount says whether a volume mounts another file system.
type Mount int

const (
	NoMount  Mount = iota
	Portable       // in memory or on the network, so any machine will do
	Local          // a disk or directory of its machine
)

// MountOf reads the options of the volume that a unit makes.
func MountOf(name unit.Name, rendered *unit.File) Mount {
	if rendered == nil || !unit.MakesVolume(name) {
		return NoMount
	}
	mount := NoMount
	for _, v := range rendered.Values("Service", "ExecStart") {
		_, words, _ := unit.SplitCommand(v.Text) // a command that can't be read makes no volume
		for _, word := range words {
			switch key, value, _ := strings.Cut(strings.TrimPrefix(word, "--opt="), "="); {
			case key == "type" && slices.Contains([]string{"tmpfs", "nfs", "nfs4", "cifs", "smb3", "ceph"}, value):
				return Portable
			case key == "type", key == "device", key == "o":
				mount = Local
			}
		}
	}
	return mount
}
