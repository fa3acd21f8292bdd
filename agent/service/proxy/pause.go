package proxy

import (
	"sync"
	"time"
)

// writeWatch bounds the writes of an answer. A client may pause a download for long, as video
// players do. But each pause holds a connection to an instance, so their number is limited.
type writeWatch struct {
	mu     sync.Mutex
	timer  *time.Timer
	begun  time.Time // of the write under way; zero: there is none
	paused bool      // counted in Proxy.paused
	cut    bool
}

func (x *exchange) beginWrite() {
	w := &x.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun = time.Now()
	if w.timer == nil {
		w.timer = time.AfterFunc(x.p.limits.stall, x.checkWrite)
	} else {
		w.timer.Reset(x.p.limits.stall)
	}
}

func (x *exchange) endWrite() {
	w := &x.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	if w.paused {
		x.p.paused.Add(-1)
	}
	w.begun, w.paused = time.Time{}, false
}

// checkWrite runs at intervals while a write is blocked.
func (x *exchange) checkWrite() {
	w, limits := &x.watch, &x.p.limits
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.begun.IsZero() || time.Since(w.begun) < limits.stall { // it has just ended
		return
	}
	if w.cut { // HTTP/2 can't reset a stream while its whole connection is blocked
		x.conn.Close()
		return
	}
	hasRoom := true
	if !w.paused {
		w.paused = true
		hasRoom = x.p.paused.Add(1) <= limits.paused
	}
	w.cut = !hasRoom || x.stream || time.Since(w.begun) >= limits.pause
	if w.cut {
		x.client.SetWriteDeadline(time.Unix(1, 0))
	}
	w.timer.Reset(limits.stall)
}
