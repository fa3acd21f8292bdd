package volume

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Lock keeps containers from starting with an operation's volumes.
func (s *Store) Lock(_ context.Context, in volumecalls.Lock) error {
	defer hook.Signal(s.locked)
	if err := s.dir.VolumeLocks().Lock(in.Operation, in.Volumes); err != nil || !in.Sync {
		return err
	}
	return atomicfile.SyncFS(s.dir.Volumes().Entry(""))
}

// Locked receives a value after each Lock.
func (s *Store) Locked() <-chan struct{} { return s.locked }

// Locks returns the locked volumes by operation.
func (s *Store) Locks() (map[string][]string, error) { return s.dir.VolumeLocks().List() }

// Unlock ends an operation's locks.
func (s *Store) Unlock(_ context.Context, operation string) error {
	return s.dir.VolumeLocks().Unlock(operation)
}

// Discard deletes the spare copies of a move. Without the move's lock it deletes nothing: the call
// may be a former leader's, and the volume a later move's.
func (s *Store) Discard(ctx context.Context, in volumecalls.Lock) (out volumecalls.Discarded, err error) {
	for _, name := range in.Volumes {
		if !s.dir.VolumeLocks().LockedBy(in.Operation, name) {
			return out, nil
		}
		if err := s.Remove(store.PartialPrefix + name); err != nil { // first, since it may become the volume
			return out, err
		}
		if _, pooled := s.dir.Volumes().Pooled(name); pooled { // the machine has become a standby since
			return out, nil
		}
		if in.Stamp != "" {
			if now, err := survey(ctx, s.dir.Volumes().Dir(name)); err == nil && now.Files > 0 && now.Stamp != in.Stamp {
				return volumecalls.Discarded{Changed: true}, nil
			}
		}
		if err := s.Remove(name); err != nil {
			return out, err
		}
	}
	return volumecalls.Discarded{Deleted: true}, nil
}

// linkLocks makes dir the place of the locks. Two operations may do that at once.
func (s *Store) linkLocks(dir string) error {
	link := s.dir.VolumeLocks().Dir()
	if err := os.MkdirAll(filepath.Dir(link), 0o700); err != nil {
		return err
	}
	if former, err := os.Readlink(link); err == nil && former != dir {
		if err := ignore(os.Remove(link), fs.ErrNotExist); err != nil {
			return err
		}
	}
	return errors.Join(ignore(os.Symlink(dir, link), fs.ErrExist), atomicfile.SyncDir(filepath.Dir(link)))
}

// Lock is Store's.
func (o Outside) Lock(ctx context.Context, in volumecalls.Lock) error {
	dir, err := filepath.Abs(o.LockDir)
	if err := errors.Join(err, os.MkdirAll(dir, 0o700), atomicfile.SyncDir(filepath.Dir(dir))); err != nil {
		return err
	}
	if linked, _ := os.Readlink(o.dir.VolumeLocks().Dir()); linked != dir {
		if err := o.run(ctx, "link", "locks", request{LockDir: dir}, io.Discard); err != nil {
			return err
		}
	}
	return o.Store.Lock(ctx, in)
}

// Discard is Store's.
func (o Outside) Discard(ctx context.Context, in volumecalls.Lock) (volumecalls.Discarded, error) {
	defer o.tell()
	return ask[volumecalls.Discarded](ctx, o, "discard", in.Operation, request{Lock: in})
}
