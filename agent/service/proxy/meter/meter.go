package meter

import (
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/ingress/traffic"
)

// intervalLength is the step in which old requests leave the counts.
const intervalLength = traffic.Period / 10

// Untimed is the duration of a stream or a connection, which says nothing about latency.
const Untimed time.Duration = -1

// Meter has the counts of one route. The zero value is empty. It is safe for concurrent use.
type Meter struct {
	mu        sync.Mutex
	intervals []interval // those with requests, the oldest first
}

type interval struct {
	began  time.Time
	counts traffic.Counts
}

// Add counts a request that has just ended.
func (m *Meter) Add(took time.Duration, hasFailed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.intervals); n == 0 || time.Since(m.intervals[n-1].began) >= intervalLength {
		m.expire()
		m.intervals = append(m.intervals, interval{began: time.Now()})
	}
	counts := &m.intervals[len(m.intervals)-1].counts
	counts.Requests++
	if hasFailed {
		counts.Errors++
	}
	if took != Untimed {
		counts.Time(took)
	}
}

// Read returns the counts of the last [traffic.Period].
func (m *Meter) Read() (sum traffic.Counts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire()
	for _, i := range m.intervals {
		sum.Add(i.counts)
	}
	return sum
}

func (m *Meter) expire() {
	for len(m.intervals) > 0 && time.Since(m.intervals[0].began) > traffic.Period {
		m.intervals = m.intervals[1:]
	}
}
