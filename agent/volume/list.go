package volume

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/hook/probe"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Store is the volumes of a machine. It is the Store of the hook that reports them.
type Store struct {
	// PoolDisk is the machine's Pool=. It is set before the first call.
	PoolDisk string
	// SharedDisk is the machine's SharedDisk=. It is set before the first call, too.
	SharedDisk bool
	// StateDirs is set before the first call, too.
	StateDirs statedir.Dirs
	// Disks gives room to what arrives. It is set before the first call, too.
	Disks diskspace.Client

	dir     *store.Dir
	finder  *probe.Finder
	changed chan struct{}
	locked  chan struct{}

	mu        sync.Mutex
	receiving map[string]int // by volume, how many calls of Take are under way
}

// New returns the Store of the volumes that are kept in dir.
func New(dir *store.Dir) *Store {
	return &Store{
		dir: dir, finder: probe.NewFinder("", nil, slog.New(slog.DiscardHandler)), // it logs only about devices
		changed: make(chan struct{}, 1), locked: make(chan struct{}, 1), receiving: map[string]int{},
	}
}

// Changed receives a value whenever this package has added or removed a volume.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// NoteChange says that something else has added or removed a volume.
func (s *Store) NoteChange() { s.tell() }

func (s *Store) tell() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// receive keeps a volume's partial copy off the list until done is called. When it appears
// there again, its size is measured afresh.
func (s *Store) receive(name string) (done func()) {
	count := func(by int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.receiving[name] += by; s.receiving[name] == 0 {
			delete(s.receiving, name)
		}
		s.tell()
	}
	count(1)
	return func() { count(-1) }
}

// abandoned lists the partial copies that no move is writing to, under their directories'
// names. No unit can name such a volume, so no release places a unit by it.
func (s *Store) abandoned() ([]volumehook.Volume, error) {
	names, err := s.dir.PartialCopies().List()
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []volumehook.Volume
	for _, name := range names {
		if s.receiving[name] == 0 {
			list = append(list, volumehook.Volume{Name: store.PartialPrefix + name, MayVanish: true})
		}
	}
	return list, err
}

// List returns the volumes that have a name of their own, and the partial copies of
// interrupted moves.
func (s *Store) List() ([]volumehook.Volume, error) {
	if _, err := os.Stat(s.dir.Path("volumes")); err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	volumes, err := s.dir.Volumes().List()
	if err != nil {
		return nil, err
	}
	list, err := s.abandoned()
	if err != nil {
		return nil, err
	}
	for _, v := range volumes {
		if store.Anonymous(v.Name) {
			continue
		}
		one := volumehook.Volume{Name: v.Name}
		_, one.MayVanish = s.dir.Volumes().Pooled(v.Name)
		users, err := s.users(v.Name)
		if err != nil {
			return nil, err
		}
		for _, c := range users { // the newest first
			if c.Unit == "" || statedir.IsMounter(c) {
				continue
			}
			if len(one.Units) == 0 {
				one.Used = c.Created
			}
			one.Units = append(one.Units, unit.Name(c.Unit))
		}
		if of := implicit.Unit(v.Name); of != "" { // a job's container is gone by now
			v.Units = append(v.Units, of)
			one.Superseded = len(users) == 0 && s.runsContainer(of)
		}
		for _, u := range v.Units { // that had it on another machine
			if !slices.Contains(one.Units, unit.Name(u)) {
				one.Units = append(one.Units, unit.Name(u))
			}
		}
		if len(users) == 0 {
			one.Used = v.Created
		}
		list = append(list, one)
	}
	return list, nil
}

// Implicit returns the volumes that this machine has made for the VOLUME paths of a unit's image.
func (s *Store) Implicit(u unit.Name) []string { return s.dir.Volumes().Implicit(string(u)) }

func (s *Store) runsContainer(unitName string) bool {
	all, _ := s.dir.List() // users has just read them
	return slices.ContainsFunc(all, func(c *store.Container) bool { return c.Unit == unitName && c.Running() })
}

// users are the containers that have a volume, running or not, the newest first.
func (s *Store) users(name string) ([]*store.Container, error) {
	all, err := s.StateDirs.WithContainers(s.dir)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(c *store.Container) bool {
		return !slices.ContainsFunc(c.Volumes, func(v store.Volume) bool { return v.Name == name })
	}), nil
}

// Remove deletes a volume, and the stopped containers of units that had it, or a
// partial copy.
func (s *Store) Remove(name string) error {
	defer s.tell()
	if volume, partial := strings.CutPrefix(name, store.PartialPrefix); partial {
		return ignore(s.dir.PartialCopies().Remove(volume), store.ErrNoVolume)
	}
	users, err := s.users(name)
	if err != nil {
		return err
	}
	for _, c := range users {
		switch {
		case c.Live != nil:
			return errInUse(name, c.Name)
		case c.Unit != "":
			if err := s.dir.Remove(c.Name); err != nil {
				return err
			}
		}
	}
	return ignore(s.dir.Volumes().Remove(name), store.ErrNoVolume)
}

// Size is how much is in a volume. It looks at each file, when nothing else wants the disk.
func (s *Store) Size(ctx context.Context, name string) (uint64, error) {
	done := make(chan uint64, 1)
	go func() {
		runtime.LockOSThread()                         // and never unlocked: the thread ends with this, and so does its low priority
		_ = unix.Setpriority(unix.PRIO_PROCESS, 0, 19) // the size is right at any priority
		const self, idle = 1, 3 << 13
		_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, self, 0, idle)
		done <- uint64(store.DiskBytes(s.dir.Volumes().Dir(name)))
	}()
	select {
	case size := <-done:
		return size, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
