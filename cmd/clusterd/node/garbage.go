package node

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const (
	garbageSeconds = 3       // between two looks
	garbageBytes   = 3 << 20 // the least that is worth a collection
	restingBytes   = 8 << 20 // allocated between two looks at most, by a small clusterd at rest
)

// releaseGarbage gives unused memory back to the kernel whenever clusterd is at rest. Go would
// keep three times what is in use, and after a burst all that it had, for minutes.
func releaseGarbage(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	var before, released, used uint64
	for registry.Sleep(ctx, garbageSeconds*time.Second) {
		metrics.Read(heap)
		allocated := heap[0].Value.Uint64()
		if allocated-before < max(restingBytes, used/8) && allocated-released > max(garbageBytes, used/2) {
			debug.FreeOSMemory()
			metrics.Read(heap)
			released, used = allocated, heap[1].Value.Uint64()
		}
		before = allocated
	}
}
