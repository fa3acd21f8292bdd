package volume

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Fetch writes what Send makes of a volume on another machine. It is told which files are
// here already.
type Fetch = func(ctx context.Context, have []api.VolumeFile, w io.Writer) error

// Take makes a volume of what fetch gets. The volume is there once all of it
// arrived as it was sent. After a failure the partial copy stays for the next attempt, unless
// it has filled the disk or is empty.
func (s *Store) Take(ctx context.Context, name string, take api.VolumeTake, fetch Fetch,
	progress func(bytes int64)) error {
	began := time.Now()
	if err := s.dir.Volumes().MayAdopt(name); err != nil {
		return err
	}
	defer s.receive(name)()
	s.Disks.TakeLast(ctx, s.dir.PartialCopies().Dir(name))
	lock, err := s.lockPartial(ctx, name)
	if err != nil {
		return fmt.Errorf("receive volume %s: %w", name, err)
	}
	defer lock.Close()
	dir := s.dir.PartialCopies().Dir(name)
	u := &unpacker{copier: newCopier(), dropAttributes: take.DropAttributes, progress: progress,
		seen: map[string]bool{}, sums: map[string][]byte{}}
	u.room = s.Disks.Meter(ctx, dir)
	if err = u.receive(ctx, dir, fetch); err == nil {
		err = s.dir.Volumes().Adopt(name, dir, take.Units, take.Origin, began)
	}
	switch {
	case err == nil:
		return atomicfile.SyncFS(filepath.Dir(dir)) // the other machine is about to delete its copy
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return errors.Join(store.RemoveTree(dir), fmt.Errorf("receive volume %s: %w; the partial copy was removed; free disk space, or choose another machine", name, err))
	}
	_ = unix.Rmdir(dir) // this fails if anything has arrived
	return fmt.Errorf("receive volume %s: %w", name, err)
}

// lockWait is how long an interrupted attempt may take to end.
const lockWait = 10 * time.Second

// lockPartial makes a volume's partial copy if there is none, and locks it.
func (s *Store) lockPartial(ctx context.Context, name string) (*os.File, error) {
	dir := s.dir.PartialCopies().Dir(name)
	for began := time.Now(); ; {
		if err := errors.Join(s.dir.Volumes().MakeRoot(), os.MkdirAll(dir, 0o700)); err != nil {
			return nil, err
		}
		lock, err := s.dir.PartialCopies().Lock(name)
		if ignore(err, store.ErrReceiving, store.ErrNoVolume) != nil || err == nil || time.Since(began) > lockWait {
			return lock, err
		}
		if !backoff.Sleep(ctx, lockWait/100) {
			return nil, ctx.Err()
		}
	}
}

// receive completes the partial copy in dir.
func (u *unpacker) receive(ctx context.Context, dir string, fetch Fetch) (err error) {
	if u.root, err = os.OpenRoot(dir); err != nil {
		return err
	}
	defer u.close()
	have, err := u.arrived(ctx, dir)
	if err != nil {
		return fmt.Errorf("read the partial copy: %w", err)
	}
	fetching, cancel := context.WithCancel(ctx)
	defer cancel()
	from, to := io.Pipe()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		to.CloseWithError(fetch(fetching, have, to)) // nil: the end
	}()
	if err = u.unpack(ctx, tar.NewReader(from)); err == nil {
		_, err = io.Copy(io.Discard, from) // the sender may have something to say at the end
	}
	from.CloseWithError(err)
	cancel()
	<-sent
	if err != nil {
		return err
	}
	return u.finish(ctx, dir)
}

// arrived lists the files that are here from an earlier attempt, whole or in part.
func (u *unpacker) arrived(ctx context.Context, dir string) ([]api.VolumeFile, error) {
	var have []api.VolumeFile
	links := filetree.HardLinks{}
	err := filetree.WalkLive(ctx, dir, func(e filetree.Entry) error {
		if e.Kind() != unix.S_IFREG {
			return nil
		}
		// The sender may no longer have these names as one file. If it has, it links them again.
		if links.First(e) != "" {
			return unix.Unlink(e.Path)
		}
		f, err := e.Open()
		if err != nil {
			return err
		}
		defer f.Close()
		sum, err := u.sumOf(ctx, io.Discard, f, e.Stat.Size)
		u.sums[e.Name] = sum.sum()
		have = append(have, api.VolumeFile{Path: keyOf(e.Name), Size: e.Stat.Size, Modified: e.Stat.Mtim.Nano(),
			Sum: u.sums[e.Name], Extends: true})
		return err
	})
	return have, err
}
