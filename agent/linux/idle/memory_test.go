package idle

import (
	"runtime"
	"testing"
	"time"
)

func TestMemoryIsGivenBackAtRest(t *testing.T) {
	go ReleaseMemory(t.Context())
	retained := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapSys - m.HeapReleased
	}
	const size = 256 << 20
	burst := make([]byte, size)
	runtime.GC() // so that Go's next collection is far off
	peak := retained()
	runtime.KeepAlive(burst)
	for end := time.Now().Add(time.Minute); retained() > peak-size*3/4; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after a minute, %d of %d MiB are still kept", retained()>>20, peak>>20)
		}
	}
}
