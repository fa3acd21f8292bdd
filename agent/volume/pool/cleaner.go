package pool

import (
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// cleanEvery is after how many deletions the kernel's cleaner is woken. By itself it runs every 30 s.
// Until then, deleted snapshots keep their references, and hundreds of those double the time of a round.
const cleanEvery = 16

var (
	deletions atomic.Uint64
	waking    sync.Mutex
)

// noteDeletion counts a subvolume that was deleted from a directory. It does not wait.
func noteDeletion(dir string) {
	if deletions.Add(1)%cleanEvery != 0 || !waking.TryLock() {
		return
	}
	go func() {
		defer waking.Unlock()
		wakeCleaner(dir)
	}()
}

// wakeCleaner also commits, since the cleaner takes only committed deletions. After an error, it runs later.
func wakeCleaner(dir string) {
	const btrfsSync = noData | 0x94<<8 | 8
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()
	_, _ = unix.IoctlRetInt(int(f.Fd()), btrfsSync)
}
