package restic

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// RestoreWithProgress is Restore, and says each second how many bytes restic has written. That is the
// kernel's count, which includes restic's cache: before 0.16, restic reports no progress of a restore.
func (r *Repository) RestoreWithProgress(ctx context.Context, id, dir string, progress func(bytes int64)) error {
	restore := func(started func(pid int)) error { return r.restore(ctx, id, dir, started) }
	return watchTraffic(restore, func(_, written int64) { progress(written) })
}

// runWithProgress is run for a backup of so many bytes.
func (r *Repository) runWithProgress(ctx context.Context, dir string, args []string, size int64) ([]byte, error) {
	var out bytes.Buffer
	run := func(started func(pid int)) error {
		return r.execute(ctx, invocation{dir: dir, args: args, stdout: &out, started: started})
	}
	err := watchTraffic(run, func(read, _ int64) {
		if r.Progress != nil {
			r.Progress(min(read, size), size)
		}
	})
	return out.Bytes(), err
}

// watchTraffic returns the result of run, and says each second how many bytes its process has read and written.
func watchTraffic(run func(started func(pid int)) error, report func(read, written int64)) error {
	var pid atomic.Int64
	ended := make(chan error)
	go func() { ended <- run(func(started int) { pid.Store(int64(started)) }) }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(time.Second):
		}
		var read, written int64
		counts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid.Load())) // it has not begun, or has ended
		if _, err := fmt.Sscanf(string(counts), "rchar: %d\nwchar: %d", &read, &written); err == nil {
			report(read, written)
		}
	}
}
