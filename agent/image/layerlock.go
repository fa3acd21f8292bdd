package image

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A process that is suspended, as by Ctrl-Z, keeps its locks. So the holder of a layer's lock touches
// the file as a heartbeat. When that stops, the waiting processes compete for the layer's next lock
// file. The locks only save work: each process makes the layer in a directory of its own.
const heartbeatEvery, heartbeatTimeout = time.Second, 15 * time.Second

var errSuspended = errors.New("the process that holds it is suspended")

// lockLayer waits until no running process is making a layer. The caller calls unlock.
func (s *Store) lockLayer(ctx context.Context, diffID Digest) (unlock func(), _ error) {
	for path := filepath.Join(s.dir, "locks", diffID.Hex()); ; path += "+" {
		lock, err := waitWhileHolderRuns(ctx, path)
		if errors.Is(err, errSuspended) {
			continue
		} else if err != nil {
			return nil, err
		}
		return lock.holdWithHeartbeat(), nil
	}
}

// waitWhileHolderRuns is waitLock for an exclusive lock, but may return errSuspended.
func waitWhileHolderRuns(ctx context.Context, path string) (*fileLock, error) {
	var heartbeat time.Time // only compared for equality, since the wall clock may jump
	for heard := time.Now(); time.Since(heard) < heartbeatTimeout; {
		lock, err := tryLock(path, unix.LOCK_EX)
		if !errors.Is(err, errLocked) {
			return lock, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("lock %s: %w: %w", path, errLocked, context.Cause(ctx))
		case <-time.After(lockPoll):
		}
		if info, err := os.Stat(path); err == nil && !info.ModTime().Equal(heartbeat) {
			heartbeat, heard = info.ModTime(), time.Now()
		}
	}
	return nil, errSuspended
}

// holdWithHeartbeat touches the lock's file until release is called.
func (l *fileLock) holdWithHeartbeat() (release func()) {
	done := make(chan struct{})
	var beating sync.WaitGroup
	beating.Go(func() {
		for {
			select {
			case <-done:
				return
			case now := <-time.After(heartbeatEvery):
				_ = os.Chtimes(l.path, now, now) // at worst, another process makes the layer too
			}
		}
	})
	return func() {
		close(done)
		beating.Wait()
		l.release()
	}
}
