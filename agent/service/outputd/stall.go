package outputd

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
)

const (
	// reportEvery is how often the reader looks for blocked programs, and tells systemd that it works.
	reportEvery = 5 * time.Second
	// watchdogTime is how long the reader may hang before systemd replaces it. All containers wait for it.
	watchdogTime = 20 * time.Second
	// stallReports is in how many reports in a row a program must have waited to count as blocked.
	stallReports = 2
)

// ready asks for the watchdog by a message and not in the unit, which outlasts a downgrade to a reader
// that doesn't answer it.
func (r *Reader) ready() error {
	return r.store.notify(fmt.Sprintf("READY=1\nWATCHDOG_USEC=%d", watchdogTime.Microseconds()))
}

// stall finds out whether a pipe's program waits for its sink.
type stall struct {
	moves   uint64 // of the stream, at the last report
	reports int    // in a row, without a move and with a full pipe
}

// after returns the stall after another report.
func (s stall) after(moves uint64, isFull bool) stall {
	if moves != s.moves || !isFull {
		return stall{moves: moves}
	}
	return stall{moves, s.reports + 1}
}

// isPipeFull allows for pages that are not filled, as after writes that don't fit together into one.
func isPipeFull(pipe int) bool {
	waiting, err := unix.IoctlGetInt(pipe, unix.TIOCINQ)
	if err != nil || waiting == 0 {
		return false
	}
	size, err := unix.FcntlInt(uintptr(pipe), unix.F_GETPIPE_SZ, 0)
	return err == nil && waiting >= size/2
}

// report tells systemd that the reader works, and which units are blocked.
func (r *Reader) report() {
	var blocked []string
	r.mu.Lock()
	for _, s := range r.streams {
		s.stall = s.stall.after(s.moves.Load(), isPipeFull(s.pipe))
		if s.stall.reports >= stallReports && s.Unit != "" {
			blocked = append(blocked, s.Unit)
		}
	}
	r.mu.Unlock()
	slices.Sort(blocked)
	status := outputpipe.BlockedStatus(slices.Compact(blocked))
	if err := r.store.notify("WATCHDOG=1\nSTATUS=" + status); err != nil {
		fmt.Fprintln(r.log, err)
	}
}
