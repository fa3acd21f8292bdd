package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ballastBytes makes garbage collections rarer: with its small heap, a busy proxy would have a
	// hundred a second. A higher GOGC would also multiply the heap of many connections. The ballast is
	// never touched, so it takes no memory.
	ballastBytes = 16 << 20
	garbageBytes = 1 << 20
	memoryCheck  = 5 * time.Second
)

// newBallast must be called before the first garbage collection. After it, the ballast could get
// pages that were used before. Go would then clear the whole ballast, which makes it resident.
func newBallast() []byte {
	unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a huge page would make its untouched parts resident
	return make([]byte, ballastBytes)
}

// releaseGarbage gives garbage back to the kernel while there are few requests.
func releaseGarbage(ctx context.Context, requests func() uint64) {
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	var before, releasedAt uint64
	for tick := time.Tick(memoryCheck); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		metrics.Read(allocated)
		now := requests()
		if now <= before+100 && allocated[0].Value.Uint64() > releasedAt+garbageBytes {
			runtime.GC() // a pool is emptied by two collections
			debug.FreeOSMemory()
			releasedAt = allocated[0].Value.Uint64()
		}
		before = now
	}
}
