// Package acks compares the rows that a database acknowledged with those that it has after a fault.
package acks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Tick is a time of the host's clock, in the hundredths of a second of /proc/uptime.
type Tick int64

// row is an acknowledged write. It was committed between sent, which is also its key, and acked.
type row struct{ run, sent, acked Tick }

// Ledger has the acknowledged rows of one database. The zero value is empty.
type Ledger struct {
	rows    map[Tick]row
	settled map[Tick]bool // rows whose loss was reported or wanted
}

// Read adds a writer's log, which it may have read before. Each line has three ticks: the writer's
// start, and when a row was sent and acknowledged. An unfinished last line is left for later.
func (l *Ledger) Read(log string) error {
	if l.rows == nil {
		l.rows, l.settled = map[Tick]row{}, map[Tick]bool{}
	}
	for line := range strings.Lines(log[:strings.LastIndex(log, "\n")+1]) {
		var r row
		if _, err := fmt.Sscanln(line, &r.run, &r.sent, &r.acked); err != nil {
			return fmt.Errorf("read acknowledgement %q: %w", line, err)
		}
		l.rows[r.sent] = r
	}
	return nil
}

// Len counts all rows, lost ones too.
func (l *Ledger) Len() int { return len(l.rows) }

// Newest is when the last row was sent.
func (l *Ledger) Newest() (sent Tick) {
	for key := range l.rows {
		sent = max(sent, key)
	}
	return sent
}

// Release allows the loss of the rows that were acknowledged since a moment, as by a restore.
func (l *Ledger) Release(since Tick) {
	for key, r := range l.rows {
		l.settled[key] = l.settled[key] || r.acked >= since
	}
}

// Loss is what a database lacks.
type Loss struct {
	Rows int
	Span time.Duration // for at least so long, its writers committed those rows
}

// Compare returns the loss since the last call. It is an error if a writer has lost other rows
// than its last ones, or if two wrote at once.
func (l *Ledger) Compare(present map[Tick]bool) (Loss, error) {
	var loss Loss
	var latestRun Tick
	first, last := map[Tick]row{}, map[Tick]row{} // lost rows, by run
	for _, r := range slices.SortedFunc(maps.Values(l.rows), func(a, b row) int { return cmp.Compare(a.sent, b.sent) }) {
		if r.run < latestRun {
			return loss, fmt.Errorf("the writer of %d wrote row %d after the writer of %d had begun", r.run, r.sent, latestRun)
		}
		latestRun = r.run
		gap, hasGap := first[r.run]
		switch {
		case present[r.sent] && hasGap:
			return loss, fmt.Errorf("row %d is lost, but the later row %d is not", gap.sent, r.sent)
		case present[r.sent]:
			delete(l.settled, r.sent)
		case !l.settled[r.sent]:
			first[r.run], last[r.run], l.settled[r.sent] = cmp.Or(gap, r), r, true
			loss.Rows++
		}
	}
	for run, r := range first {
		loss.Span += time.Duration(max(last[run].sent-r.acked, 0)) * time.Second / 100
	}
	return loss, nil
}
