package server

import (
	"context"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const (
	// garbageBytes is how much must be allocated during a call for its memory to be given back.
	garbageBytes = 32 << 20
	// garbageSeconds is the wait for the next such call, which would use the memory again.
	garbageSeconds = 2
	// garbagePause keeps these collections to about a tenth of the time.
	garbagePause = 10
)

// garbage gives the memory of large calls back to the kernel. In a quiet process, Go would only
// begin to do so after two minutes.
type garbage chan struct{}

func allocatedBytes() uint64 {
	sample := []runtimemetrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	runtimemetrics.Read(sample)
	return sample[0].Value.Uint64()
}

// note is called at the end of a call, with the allocatedBytes of its beginning.
func (g garbage) note(before uint64) {
	if allocatedBytes()-before > garbageBytes {
		select {
		case g <- struct{}{}:
		default:
		}
	}
}

func (g garbage) run(ctx context.Context) {
	var quiet <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-g:
			quiet = time.After(garbageSeconds * time.Second)
		case <-quiet:
			begun := time.Now()
			runtime.GC() // a pool, such as that of JSON buffers, is emptied by two collections
			debug.FreeOSMemory()
			registry.Sleep(ctx, garbagePause*time.Since(begun))
		}
	}
}
