package restic

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// RestoreWithProgress is Restore, and says each second how many bytes restic has written. That is the
// kernel's count, which includes restic's cache: before 0.16, restic reports no progress of a restore.
func (r *Repository) RestoreWithProgress(ctx context.Context, id, dir string, progress func(bytes int64)) error {
	var pid atomic.Int64
	ended := make(chan error)
	go func() { ended <- r.restore(ctx, id, dir, func(started int) { pid.Store(int64(started)) }) }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(time.Second):
		}
		var read, written int64
		counts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid.Load())) // it has not begun, or has ended
		if _, err := fmt.Sscanf(string(counts), "rchar: %d\nwchar: %d", &read, &written); err == nil {
			progress(written)
		}
	}
}
