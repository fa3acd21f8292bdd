package unit

import (
	"fmt"
	"path"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// A directory of StateDirectory= has a volume's name, which follows from its path: /var/lib/shop/eu
// is state.shop..eu. The volume exists only once a unit has asked for copies or backups of it. From
// then on, every unit with that directory uses the volume, whatever its own file asks.

const (
	stateRoot         = "/var/lib/"
	stateVolumePrefix = "state."
)

// StateVolume is the name of the volume for a directory of StateDirectory=. Specifiers stay in it.
func StateVolume(dir string) string {
	return stateVolumePrefix + strings.ReplaceAll(strings.TrimPrefix(dir, stateRoot), "/", "..")
}

// StateDirectoryOf undoes [StateVolume]. It returns false for the name of another volume.
func StateDirectoryOf(volume string) (dir string, ok bool) {
	name, ok := strings.CutPrefix(volume, stateVolumePrefix)
	if !ok {
		return "", false
	}
	dir = stateRoot + strings.ReplaceAll(name, "..", "/")
	top, _, _ := strings.Cut(name, "..")
	return dir, dir == path.Clean(dir) && top != "private"
}

// hasStateVolume says whether a directory, without specifiers, can be named as a volume.
func hasStateVolume(dir string) bool {
	volume := StateVolume(dir)
	back, ok := StateDirectoryOf(volume)
	return ok && back == dir && docker.IsName(volume) && !strings.HasSuffix(volume, ".volume")
}

// stateDirectories are the absolute paths of StateDirectory=, except those inside another, and those
// that Data=fresh names.
func (s Storage) stateDirectories() []string {
	if s.name.Type() != "service" {
		return nil
	}
	var all []string
	for _, name := range HostPathsOf(s.file).list("StateDirectory") {
		all = append(all, path.Clean(stateRoot+name))
	}
	slices.Sort(all)
	var outer []string
	for _, dir := range all {
		if !slices.ContainsFunc(outer, func(above string) bool { return isWithin(dir, above) }) {
			outer = append(outer, dir)
		}
	}
	return s.withoutFresh(outer)
}

func isWithin(p, tree string) bool { return strings.HasPrefix(p+"/", tree+"/") }

// stateVolumes are the volumes for the unit's directories, as far as those can be named so.
func (s Storage) stateVolumes() (volumes []string) {
	for _, dir := range s.stateDirectories() {
		if full, err := s.name.Expand(dir); err == nil && hasStateVolume(full) {
			volumes = append(volumes, StateVolume(dir))
		}
	}
	return volumes
}

// AsksForPool says that the file has Copies=, or a key that implies it. Unlike [File.Options], it also
// answers for a file that has no volume yet.
func (f *File) AsksForPool() bool {
	return mentionsBackup(f) || slices.ContainsFunc([]string{"Copies", "DataMax", "DataFree"}, func(key string) bool {
		v, said := f.Last(clusterSection, key)
		return said && v.Text != ""
	})
}

// HasDynamicUser says that systemd keeps the unit's StateDirectory= below /var/lib/private.
func (f *File) HasDynamicUser() bool {
	v, _ := f.Last("Service", "DynamicUser")
	return slices.Contains([]string{"1", "yes", "y", "true", "t", "on"}, strings.ToLower(v.Text))
}

// checkStateVolumes refuses the directories that can't be replicated. key and line are of Copies=,
// or of the key that implies it.
func (r *optionReader) checkStateVolumes(key string, line int) {
	for _, dir := range StorageOf(r.file, r.unit).stateDirectories() {
		name := strings.TrimPrefix(dir, stateRoot)
		full, err := r.unit.Expand(dir)
		switch {
		case err == nil && len(StateVolume(full)) > docker.NameMax:
			const format = "%s makes a volume of StateDirectory=%s, and the volume's name would have %d bytes"
			r.fail(line, fmt.Sprintf(format, key, excerpt(name), len(StateVolume(full))),
				fmt.Sprintf("use at most %d bytes for the directory with its instance; a slash counts twice",
					docker.NameMax-len(stateVolumePrefix)))
		case err != nil || !hasStateVolume(full):
			r.fail(line, key+" makes a volume of StateDirectory="+name+", and no volume can have that name",
				"use only letters, digits, _, - and single dots in the directory and the instance")
		case !r.Global && !r.SharesVolume(r.unit, StateVolume(dir)):
			r.fail(line, key+" needs a directory for each instance, but all instances have StateDirectory="+name,
				"write it as "+name+"/%i")
		}
	}
}
