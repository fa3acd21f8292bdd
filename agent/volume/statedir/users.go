package statedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
)

// usersDir has a file for each unit with a StateDirectory=, with the names of their volumes.
func (d Dirs) usersDir() string { return filepath.Join(d.Root, "run/clusterd/state-users") }

// NoteUser records that a unit writes to these volumes, or to the directories that they stand for.
func (d Dirs) NoteUser(u unit.Name, volumes []string) error {
	file := filepath.Join(d.usersDir(), string(u))
	if len(volumes) == 0 {
		return os.RemoveAll(file)
	}
	if err := os.MkdirAll(d.usersDir(), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(file, []byte(strings.Join(volumes, "\n")), 0o600)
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
	if d.Root == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(d.usersDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var users []*store.Container
	var known, used []string
	for _, e := range entries {
		u := unit.Name(e.Name())
		text, _ := os.ReadFile(filepath.Join(d.usersDir(), e.Name())) // the unit may just have left
		volumes := strings.Fields(string(text))
		known = append(known, volumes...)
		if d.isActive(u) {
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
