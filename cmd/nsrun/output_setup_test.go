package main

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/agent/output"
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
			return -1, output.ErrNoReader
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
