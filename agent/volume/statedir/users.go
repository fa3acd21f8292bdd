package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// usersDir has a file for each unit that writes below /var/lib. Each line is a path, or the name of the
// volume that stands for a StateDirectory=.
func (d Dirs) usersDir() string { return filepath.Join(d.Root, "run/clusterd/state-users") }

// NoteUser records that a unit writes to these paths, and to these volumes or the directories that
// they stand for.
func (d Dirs) NoteUser(u unit.Name, places []string) error {
	file := filepath.Join(d.usersDir(), string(u))
	if len(places) == 0 {
		return os.RemoveAll(file)
	}
	if err := os.MkdirAll(d.usersDir(), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(file, []byte(strings.Join(places, "\n")), 0o600)
}

// notes returns what NoteUser has recorded.
func (d Dirs) notes() (map[unit.Name][]string, error) {
	if d.Root == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(d.usersDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	notes := map[unit.Name][]string{}
	for _, e := range entries {
		text, _ := os.ReadFile(filepath.Join(d.usersDir(), e.Name())) // the unit may just have left
		notes[unit.Name(e.Name())] = strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
	}
	return notes, err
}

// CheckLeft returns an error while a unit with this StateDirectory= is on the machine, running or not.
func (d Dirs) CheckLeft(volume string) error {
	notes, err := d.notes()
	for _, u := range slices.Sorted(maps.Keys(notes)) {
		if slices.Contains(notes[u], volume) {
			return fmt.Errorf("%s has not left yet", u)
		}
	}
	return err
}

// CheckOnlySharers returns an error if a unit of the machine writes into a volume's directory, and would
// not get the volume. It would lose its open files, and find the others only while a sharer runs.
func (d Dirs) CheckOnlySharers(volume string) error {
	notes, err := d.notes()
	isInside := func(place string) bool { return isWithin(place, volume) }
	for _, u := range slices.Sorted(maps.Keys(notes)) {
		if slices.ContainsFunc(notes[u], isInside) && !slices.Contains(notes[u], volume) {
			dir, _ := unit.StateDirectoryOf(volume)
			const format = "%s also writes in %s, and would lose its files; give it the same StateDirectory=, or another place"
			return fmt.Errorf(format, u, dir)
		}
	}
	return err
}

// IsNamed says that a unit of the machine writes to a volume's directory, or to one inside or above it.
func (d Dirs) IsNamed(volume string) (bool, error) {
	notes, err := d.notes()
	overlaps := func(place string) bool { return isWithin(place, volume) || isWithin(volume, place) }
	for _, places := range notes {
		if slices.ContainsFunc(places, overlaps) {
			return true, nil
		}
	}
	return false, err
}

// ActiveWithin returns an active unit that writes to a volume's directory, or to one inside; empty if
// none is known.
func (d Dirs) ActiveWithin(volume string) unit.Name {
	notes, _ := d.notes() // the earlier data is kept in any case
	for _, u := range slices.Sorted(maps.Keys(notes)) {
		if slices.ContainsFunc(notes[u], func(place string) bool { return isWithin(place, volume) }) && d.isActive(u) {
			return u
		}
	}
	return ""
}

// isWithin takes paths, and names of volumes for the paths that they stand for.
func isWithin(inner, outer string) bool {
	pathOf := func(place string) string {
		if dir, isState := unit.StateDirectoryOf(place); isState {
			return dir + "/"
		}
		return strings.Replace(place+"/", "/var/lib/private/", "/var/lib/", 1)
	}
	return strings.HasPrefix(pathOf(inner), pathOf(outer))
}

// isActive says that a unit is starting, running or stopping. systemd keeps this link for that time,
// so the answer needs neither D-Bus nor clusterd.
func (d Dirs) isActive(u unit.Name) bool {
	_, err := os.Lstat(filepath.Join(d.Root, "run/systemd/units", "invocation:"+string(u)))
	return err == nil
}

// Users returns the active units that have a StateDirectory=, each in the shape of a running container
// with those volumes. A mounter counts, too, while it has none of its units.
func (d Dirs) Users() ([]*store.Container, error) {
	notes, err := d.notes()
	var users []*store.Container
	var known, used []string
	for _, u := range slices.Sorted(maps.Keys(notes)) {
		volumes := slices.DeleteFunc(notes[u], unit.IsDirectory)
		known = append(known, volumes...)
		if len(volumes) > 0 && d.isActive(u) {
			users = append(users, asContainer(u, volumes))
			used = append(used, volumes...)
		}
	}
	slices.Sort(known)
	for _, volume := range slices.Compact(known) {
		for _, m := range []Mount{{Volume: volume}, {Volume: volume, Private: true}} {
			if !slices.Contains(used, volume) && d.isActive(m.Unit()) {
				users = append(users, asContainer(m.Unit(), []string{volume}))
			}
		}
	}
	return users, err
}

func asContainer(u unit.Name, volumes []string) *store.Container {
	c := &store.Container{Record: store.Record{Name: string(u), Unit: string(u)}, Live: &store.Live{}}
	for _, name := range volumes {
		c.Volumes = append(c.Volumes, store.Volume{Name: name})
	}
	return c
}

// IsMounter says that one of [Dirs.Users] is a mounter, and no unit of the cluster.
func IsMounter(c *store.Container) bool { return unit.Name(c.Unit).HasTemplate(Mounter) }

// WithContainers returns all that may have a volume: the containers of a store, and [Dirs.Users].
func (d Dirs) WithContainers(containers *store.Dir) ([]*store.Container, error) {
	all, listErr := containers.List()
	users, err := d.Users()
	return append(all, users...), errors.Join(listErr, err)
}
