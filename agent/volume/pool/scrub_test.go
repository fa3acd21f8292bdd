package pool

import (
	"context"
	"os"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Go's scheduler sends signals to its threads, and so does each child process that ends.
func TestSignalsDoNotEndAScrub(t *testing.T) {
	p, live := newLive(t)
	must(t, writeMiB(live+"/data", 64))
	must(t, unix.Syncfs(int(open(t, p.Dir, os.O_RDONLY).Fd())))

	ctx, stop := context.WithCancel(t.Context())
	var signaller sync.WaitGroup
	signaller.Go(func() {
		for ctx.Err() == nil {
			threads, _ := os.ReadDir("/proc/self/task")
			for _, thread := range threads {
				id, _ := strconv.Atoi(thread.Name())
				_ = unix.Tgkill(os.Getpid(), id, unix.SIGCHLD) // the thread may have ended
			}
		}
	})
	intact, err := Scrub(ctx, p.Dir)
	stop()
	signaller.Wait()
	if !intact || err != nil {
		t.Errorf("intact: %v, %v", intact, err)
	}
}
