package main

import (
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// restingBytes is more than an idle tunnel with a few hundred peers retains. Most of that is the
// buffers of its three readers, of which only the touched pages are resident.
const restingBytes = 36 << 20

// releaseMemory gives the buffers of a burst back to the kernel. They wait in pools, which Go
// empties in two garbage collections, and a tunnel that allocates nothing causes none. Buffers that
// are used between two collections stay, so steady traffic pays little.
func releaseMemory() {
	for range time.Tick(10 * time.Second) {
		if retainedBytes() > restingBytes {
			debug.FreeOSMemory()
		}
	}
}

func retainedBytes() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}
