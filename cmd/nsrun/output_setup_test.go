package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func TestOnlyTheFirstContainerSetsTheReaderUp(t *testing.T) {
	const containers = 8
	lock := filepath.Join(t.TempDir(), "lock")
	var setUps atomic.Int32
	var refused, done sync.WaitGroup
	refused.Add(containers)
	setUp := func() error {
		refused.Wait() // it lasts until all have found no reader
		setUps.Add(1)
		return nil
	}
	for range containers {
		noteRefusal := sync.OnceFunc(refused.Done)
		dial := func() (int, error) {
			if setUps.Load() > 0 {
				return 0, nil
			}
			noteRefusal()
			return -1, outputpipe.ErrNoReader
		}
		done.Go(func() {
			if _, err := dialOrSetUp(lock, dial, setUp); err != nil {
				t.Error(err)
			}
		})
	}
	done.Wait()
	if n := setUps.Load(); n != 1 {
		t.Errorf("%d containers set the reader up, want 1", n)
	}
	if _, err := os.Stat(lock); err == nil {
		t.Error("the lock's file is left")
	}
}

func TestContainersRepeatAFailedSetUpTogether(t *testing.T) {
	const waiters = 3
	lock := filepath.Join(t.TempDir(), "lock")
	unlockFirst, err := kvfile.Lock(lock, unix.O_RDONLY|unix.O_CREAT, unix.LOCK_EX)
	if err != nil {
		t.Fatal(err)
	}
	dial := func() (int, error) { return -1, outputpipe.ErrNoReader }
	begun := make(chan struct{}, waiters)
	hang := func() error {
		begun <- struct{}{}
		<-t.Context().Done()
		return t.Context().Err()
	}
	for range waiters {
		go dialOrSetUp(lock, dial, hang)
	}
	for begun := time.Now(); strings.Count(ownLocks(t), "-> FLOCK") < waiters; runtime.Gosched() {
		if time.Since(begun) > time.Minute {
			t.Fatal("the containers do not wait for the first one")
		}
	}
	unlockFirst()
	for i := range waiters {
		select {
		case <-begun:
		case <-time.After(time.Minute):
			t.Fatalf("only %d of %d containers try again", i, waiters)
		}
	}
}

// ownLocks returns the lines of /proc/locks for this process, with the calls that wait.
func ownLocks(t *testing.T) string {
	all, err := os.ReadFile("/proc/locks")
	if err != nil {
		t.Fatal(err)
	}
	var own strings.Builder
	for line := range strings.Lines(string(all)) {
		if strings.Contains(line, fmt.Sprint(" ", os.Getpid(), " ")) {
			own.WriteString(line)
		}
	}
	return own.String()
}
