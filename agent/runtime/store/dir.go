package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// ErrUnknown says that there is no container of that name.
var ErrUnknown = errors.New("no such container")

// ErrConflict says that a container's name is taken.
var ErrConflict = errors.New("name is taken")

// Dir is where containers live. Any number of processes may use it at once.
type Dir struct {
	data string // containers/NAME/{record,upper,work,…}, making/, base/, trash/, volumes/, lock
	run  string // live/NAME, ids/BASE; gone after a reboot, as the processes are

	leases Leases              // nil: images are not held
	fill   func(string) string // replaces the placeholders of secrets in mount options; nil: there are none
}

// Container is a record and, while it runs, its process.
type Container struct {
	Record
	Live *Live // nil: it has ended
}

// Running reports whether the container's own first process is there.
func (c *Container) Running() bool { return c.Live != nil && !c.Live.Setting }

// New returns the containers kept under data, their live state under run.
// Neither need exist yet.
func New(data, run string) *Dir { return &Dir{data: data, run: run} }

// UseSecrets sets the function that replaces the placeholders of secrets in a volume's mount options.
func (d *Dir) UseSecrets(fill func(string) string) { d.fill = fill }

// Images returns the directory of the image store.
func (d *Dir) Images() string { return filepath.Join(d.data, "images") }

// Path is a file or directory below the one where all is kept.
func (d *Dir) Path(elem ...string) string {
	return filepath.Join(append([]string{d.data}, elem...)...)
}

// Container is the directory of a container, which holds what it has written.
func (d *Dir) Container(name string) string { return filepath.Join(d.data, "containers", name) }
func (d *Dir) liveFile(name string) string  { return filepath.Join(d.run, "live", name) }

// HostsFile is where the /etc/hosts of a container on named networks is.
func (d *Dir) HostsFile(name string) string { return filepath.Join(d.Container(name), "hosts") }

// Lock takes the lock, having made the directories if need be; call the
// result to unlock. What is done under it takes milliseconds; nothing waits for
// a container there.
func (d *Dir) Lock() (unlock func(), err error) {
	lock := func() (func(), error) {
		return kvfile.Lock(filepath.Join(d.data, "lock"), unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX)
	}
	if unix.Access(d.run+"/ids", unix.F_OK) == nil { // the last to be made; gone after a reboot
		if unlock, err = lock(); err == nil {
			return unlock, nil
		}
	}
	if err := d.makeDirs(); err != nil {
		return nil, err
	}
	return lock()
}

func (d *Dir) makeDirs() error {
	for _, dir := range []string{d.data, d.run} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	for _, dir := range []string{d.data + "/containers", d.data + "/making", d.data + "/trash", d.run + "/live", d.run + "/ids"} {
		if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// HooksDir has a file, named by its id, for each container whose poststop hooks have yet to run.
func (d *Dir) HooksDir() string { return filepath.Join(d.run, "hooks") }

// Base is the lowest layer of every overlay, with the mount points each
// container needs: an image that has them has its own.
func (d *Dir) Base() string { return filepath.Join(d.data, "base") }

// DockerEnvFile is the file of Base by which programs know that they are in a container: docker's,
// since those that look for podman's /run/.containerenv look for this one, too.
const DockerEnvFile = ".dockerenv"

// makeBase makes Base in one piece. The lock is held.
func (d *Dir) makeBase() error {
	next := filepath.Join(d.data, "making", ".base") // no container has such a name
	err := os.RemoveAll(next)
	for _, dir := range []string{"", "dev", "etc", "proc", "sys"} {
		err = errors.Join(err, os.Mkdir(filepath.Join(next, dir), 0o755))
	}
	for _, file := range EtcFiles {
		err = errors.Join(err, kvfile.WriteFile(filepath.Join(next, "etc", file), nil, 0o644))
	}
	err = errors.Join(err, kvfile.WriteFile(filepath.Join(next, DockerEnvFile), nil, 0o644))
	return errors.Join(err, unix.Chmod(next, 0o755), unix.Rename(next, d.Base()))
}

// Get finds a container by its name or by the beginning of its id.
func (d *Dir) Get(name string) (*Container, error) {
	if ValidName(name) {
		if c, err := d.Read(name); err == nil || !errors.Is(err, fs.ErrNotExist) {
			return c, err
		}
	}
	var found []*Container
	if isIDPrefix(name) {
		all, err := d.List()
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			if strings.HasPrefix(c.ID, name) {
				found = append(found, c)
			}
		}
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("%s: %w", name, ErrUnknown)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%s: %d containers have ids with that prefix; write more of the id", name, len(found))
}

// isIDPrefix says whether s may stand for an id, which takes a search of all records.
func isIDPrefix(s string) bool { return len(s) >= 4 && strings.Trim(s, "0123456789abcdef") == "" }

// List returns all containers, the newest first. One whose record can't be read
// is left out: it was never finished.
func (d *Dir) List() ([]*Container, error) {
	return d.listIf(func([]byte) bool { return true })
}

// UnitListing is the result of one pass over the records, for one unit.
type UnitListing struct {
	Containers []*Container // the unit's, the newest first

	ids map[string]bool // of all containers
}

// OfUnit is List for one unit. It neither decodes other records nor looks for their processes,
// since all units of a machine may ask at once.
func (d *Dir) OfUnit(unit string) (l UnitListing, err error) {
	l.ids = map[string]bool{}
	l.Containers, err = d.listIf(func(record []byte) bool {
		l.ids[peek(record, "id")] = true
		return peek(record, "unit") == unit
	})
	return l, err
}

// listIf is List for the containers whose encoded records are wanted.
func (d *Dir) listIf(wanted func(record []byte) bool) ([]*Container, error) {
	entries, err := os.ReadDir(filepath.Join(d.data, "containers"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	var all []*Container
	for _, e := range entries {
		data, err := d.readRecord(e.Name())
		if err != nil || !wanted(data) {
			continue
		}
		if c, err := d.decode(e.Name(), data); err == nil {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *Container) int {
		return cmp.Or(b.Created.Compare(a.Created), strings.Compare(a.Name, b.Name))
	})
	return all, nil
}

func (d *Dir) Read(name string) (*Container, error) {
	data, err := d.readRecord(name)
	if err != nil {
		return nil, err
	}
	return d.decode(name, data)
}

func (d *Dir) readRecord(name string) ([]byte, error) {
	return kvfile.ReadFile(filepath.Join(d.Container(name), "record"))
}

// decode makes a Container of a record, and looks for its process.
func (d *Dir) decode(name string, data []byte) (c *Container, err error) {
	c = &Container{}
	if c.Record, err = decodeRecord(data); err != nil {
		return nil, fmt.Errorf("read container %s: %w", name, err)
	}
	if live, err := d.Live(name); err == nil && live.Alive() {
		c.Live = live
	}
	return c, nil
}

// EtcFiles are written again for each container and bound over the image's.
var EtcFiles = []string{"hosts", "hostname", "resolv.conf"}
