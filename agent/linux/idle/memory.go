package idle

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/linux/codepages"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	garbageSeconds = 3        // between two looks at the heap
	garbageBytes   = 2 << 20  // the least that is worth a collection
	restingBytes   = 8 << 20  // allocated between two looks at most, by a small clusterd at rest
	burstBytes     = 32 << 20 // after that much, pools may hold large buffers
	garbagePause   = 50       // keeps these collections to a fiftieth of the time
)

// ReleaseMemory gives unused memory back to the kernel whenever the process is at rest, until ctx ends.
// Go would keep three times what is in use, and after a large request all that it had, for minutes.
func ReleaseMemory(ctx context.Context) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var h heap
	backoff.Sleep(ctx, garbageSeconds*time.Second) // the first release is for the whole start
	for backoff.SleepToNext(ctx, garbageSeconds*time.Second) {
		metrics.Read(samples)
		h.previous = h.allocated
		h.allocated = samples[0].Value.Uint64()
		r := h.plan()
		if !r.garbage {
			continue
		}
		cost := r.apply()
		metrics.Read(samples)
		h.released = h.allocated
		h.live = samples[1].Value.Uint64()
		backoff.Sleep(ctx, garbagePause*cost)
	}
}

// heap has sizes in bytes. The first three count all allocations since the start of the process.
type heap struct {
	allocated uint64
	previous  uint64 // at the look before
	released  uint64 // at the last release; 0: there was none
	live      uint64 // in use after the last release
}

// release says what to give back.
type release struct{ garbage, pools, code bool }

// plan drops code only after the start and after much work. Heartbeats leave garbage, too, and
// would load their code again after each release.
func (h heap) plan() release {
	isResting := h.allocated-h.previous < max(restingBytes, h.live/8)
	isFirst := h.released == 0
	garbage := h.allocated - h.released
	if !isResting || !isFirst && garbage < max(garbageBytes, h.live/4) {
		return release{}
	}
	return release{
		garbage: true,
		pools:   isFirst || garbage > burstBytes,
		code:    isFirst || garbage > max(restingBytes, h.live/2),
	}
}

// apply returns the time that it has cost.
func (r release) apply() time.Duration {
	begun := time.Now()
	spent := processorTime()
	if r.pools {
		runtime.GC() // a pool is emptied by two collections
	}
	debug.FreeOSMemory()
	if r.code {
		codepages.Drop()
	}
	// On a busy machine most of the time was a wait for a processor, which costs nobody anything.
	return min(time.Since(begun), processorTime()-spent)
}

// processorTime is what this process has used so far.
func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // only wrong arguments fail
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
