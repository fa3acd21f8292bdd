package hostsim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/pool"
)

// storage is a disk as one process sees it.
type storage struct{ *process }

// do runs an operation under the disk's lock, unless the process is dead or a fault is injected.
func (s storage) do(operation, path string, work func() error) error {
	if fault := s.fault.Load(); fault != nil && s.alive.Err() == nil {
		if err := (*fault)(operation, path); err != nil {
			return err
		}
	}
	s.Disk.mu.Lock()
	defer s.Disk.mu.Unlock()
	if s.alive.Err() != nil {
		return errKilled
	}
	return work()
}

// change is do for an operation that needs a writable file system.
func (s storage) change(operation, path string, work func() error) error {
	return s.do(operation, path, func() error {
		if err := s.checkWritable(path); err != nil {
			return err
		}
		return work()
	})
}

// add is change for an operation that needs space.
func (s storage) add(operation, path string, work func() error) error {
	return s.do(operation, path, func() error {
		if err := s.checkSpace(path); err != nil {
			return err
		}
		return work()
	})
}

func (s storage) Open(dir, _ string) (host.Pool, error) {
	err := s.do("Open", dir, func() error {
		if s.unmounted {
			return fmt.Errorf("open the pool %s: mount: input/output error", dir)
		}
		err := os.MkdirAll(dir, 0o700)
		s.syncPath(dir)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (s storage) CheckWritable() error {
	s.Disk.mu.Lock()
	defer s.Disk.mu.Unlock()
	return s.checkWritable(s.pool)
}

func (s storage) CheckOn(string) error { return nil }

func (s storage) Reserve(bytes int64) error {
	return s.do("Reserve", s.pool, func() error {
		if s.freeBytes() < bytes+SpareBytes {
			return fmt.Errorf("the pool %s %w; free some space on its disk", s.pool, pool.ErrFull)
		}
		return nil
	})
}

// SpareBytes must be free for a reservation to succeed.
const SpareBytes = 256 << 20

func (s storage) newSubvolume() subvolume {
	s.made++
	return subvolume{id: fmt.Sprint(s.ID, "/", s.made), created: time.Now().Truncate(time.Second), changed: s.transaction}
}

func (s storage) Create(path string) error {
	return s.add("Create", path, func() error {
		defer s.commit(true)
		return s.place(path, emptyDir().as(s.newSubvolume()))
	})
}

func (s storage) Snapshot(from, to string) error { return s.snapshot("Snapshot", from, to, true) }
func (s storage) Clone(from, to string) error    { return s.snapshot("Clone", from, to, false) }

func (s storage) snapshot(operation, from, to string, readOnly bool) error {
	return s.add(operation, to, func() error {
		source, err := s.find(from)
		if err != nil {
			return err
		}
		s.flush(from, source)
		defer s.commit(false)
		made := s.newSubvolume()
		made.readOnly, made.changed = readOnly, source.changed
		if readOnly && source.flushed.received {
			made.id, made.received = source.flushed.id, true
		}
		return s.place(to, s.committed(from, source.flushed).as(made))
	})
}

func (s storage) Delete(paths ...string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, s.change("Delete", path, func() error {
			found, err := s.find(path)
			if err != nil {
				return err
			}
			return remove(path, found.flushed)
		}))
	}
	return err
}

func (s storage) Stat(path string) (info pool.Info, err error) {
	err = s.do("Stat", path, func() error {
		if time.Since(s.committedAt) >= commitEvery {
			s.commit(true)
		}
		found, err := s.find(path)
		if err == nil {
			info = pool.Info{Changed: found.changed, ReadOnly: found.flushed.readOnly, Created: found.flushed.created}
			return nil
		}
		_, _, err = lookUp(path) // btrfs describes the subvolume that an ordinary directory is in
		return err
	})
	return info, err
}

func (s storage) CountReplayedWrites(path string) error {
	return s.do("CountReplayedWrites", path, func() error {
		found, err := s.find(path)
		if err == nil && found.flushed.logged {
			found.changed = s.transaction
		}
		return err
	})
}

func (s storage) CopyTree(from, to string) error {
	return s.add("CopyTree", to, func() error {
		e, _, err := lookUp(from)
		if err != nil {
			return err
		}
		tree := s.read(from, e, nil, true)
		if !tree.isDir() {
			return s.place(to, tree)
		}
		if err := os.Mkdir(to, 0o755); err != nil && !os.IsExist(err) {
			return err
		}
		return s.placeEntries(to, tree.as(subvolume{}))
	})
}

func (s storage) Scrub(ctx context.Context, dir string) (intact bool, err error) {
	err = s.do("Scrub", dir, func() error {
		intact = s.firstDamaged(s.pool) == ""
		return ctx.Err()
	})
	return intact, err
}

func (s storage) Verify(ctx context.Context, path string) (damaged string, err error) {
	err = s.do("Verify", path, func() error {
		_, _, err := lookUp(path)
		damaged = s.firstDamaged(path)
		return errors.Join(err, ctx.Err())
	})
	return damaged, err
}

func (s storage) SyncFS(path string) error {
	return s.change("SyncFS", path, func() error {
		switch _, _, missing := lookUp(path); {
		case missing != nil: // as in package atomicfile
		case s.inPool(path):
			s.commit(true)
		default:
			s.syncPath(s.root)
		}
		return nil
	})
}

func (s storage) SyncDir(path string) error {
	return s.change("SyncDir", path, func() error {
		_, _, err := lookUp(path)
		if s.syncPath(path); s.inPool(path) { // or a subvolume that was moved here would be in two places
			s.commit(false)
		}
		return err
	})
}

func (s storage) WriteSync(tempDir, name string, data []byte) error {
	return s.add("WriteSync", name, func() error {
		temporary := tempDir + "/.new"
		if err := writeFile(temporary, string(data)); err != nil {
			return err
		}
		if err := os.Rename(temporary, name); err != nil {
			return errors.Join(err, os.Remove(temporary))
		}
		s.syncPath(name)
		return nil
	})
}
