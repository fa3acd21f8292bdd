package atomicfile

import (
	"slices"
	"sync"
)

// The files that goroutines of this process are writing. One lock for all would let a stalled disk
// hold up files in memory, among them the deadline of fenced units.
var (
	writing   []string
	writingMu sync.Mutex
	written   = sync.Cond{L: &writingMu}
)

// takeTurn waits until no other goroutine writes a file.
func takeTurn(name string) (done func()) {
	writingMu.Lock()
	defer writingMu.Unlock()
	for slices.Contains(writing, name) {
		written.Wait()
	}
	writing = append(writing, name)
	return func() {
		writingMu.Lock()
		defer writingMu.Unlock()
		writing = slices.DeleteFunc(writing, func(other string) bool { return other == name })
		written.Broadcast()
	}
}
