package unit

import (
	"slices"
)

// Storage answers detailed questions about where a unit keeps its data: in the volumes of its containers,
// or in directories of the machine. Most callers need only [File.Volumes] and [File.Directories].
type Storage struct {
	file *File
	name Name
}

// StorageOf returns the storage of the unit n, whose file is f.
func StorageOf(f *File, n Name) Storage { return Storage{file: f, name: n} }

// MountedVolumes are [File.Volumes], and the volume's name of each StateDirectory=, whether or not that
// is a volume yet. Specifiers are still in them.
func (s Storage) MountedVolumes() []string {
	return append(s.commandVolumes(allMounts), s.stateVolumes()...)
}

// OwnStateVolumes are those of [File.Volumes] that stand for StateDirectory=.
func (s Storage) OwnStateVolumes() []string {
	if !s.asksStateVolumes() {
		return nil
	}
	return s.stateVolumes()
}

// PossibleVolumes are the volumes that the unit uses in place of its StateDirectory= if they exist,
// although it does not ask for them: another unit does, or an earlier version did. Specifiers are
// still in them. A directory of which each machine has its own has none.
func (s Storage) PossibleVolumes() []string {
	volumes := s.stateVolumes()
	if len(volumes) == 0 || s.asksStateVolumes() {
		return nil
	}
	o, _ := s.file.Options(s.name) // a unit with wrong options doesn't run
	return slices.DeleteFunc(volumes, func(volume string) bool { return !o.SharesVolume(s.name, volume) })
}

// UnprotectedVolumes are the volumes of the containers in a shell that [File.Volumes] leaves out for the
// unit's StateDirectory=. Specifiers are still in them.
func (s Storage) UnprotectedVolumes() []string {
	if !s.asksStateVolumes() {
		return nil
	}
	return s.commandVolumes(allMounts)
}

// asksStateVolumes says that the unit's Copies=, or a key that implies it, is about StateDirectory=.
// For a unit with named volumes it is about those alone, as it has always been. A volume inside a shell
// does not count here, since that would end the replication of a running unit's directory.
func (s Storage) asksStateVolumes() bool {
	if !s.file.AsksForPool() {
		return false
	}
	return len(s.stateDirectories()) > 0 && len(s.commandVolumes(directMounts)) == 0 && !requiresVolume(s.file)
}

// IsShared says that one of [File.Directories] has the same files on all machines, according to Data=shared.
func (s Storage) IsShared(dir string) bool { return s.hasPolicy(dir, dataShared) }
