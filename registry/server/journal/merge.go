package journal

import (
	"context"
	"iter"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// journal is one machine's part of what was asked for, read ahead a little, so that the
// machines work in parallel.
type journal struct {
	machine registry.MachineID
	entries chan api.JournalEntry // closed at the end; err is set then
	err     error
	late    <-chan time.Time // fires when the wait for an entry is over; nil: never
	cancel  context.CancelFunc
	head    api.JournalEntry
	has     bool   // head is set
	last    string // the cursor of the newest entry that was read
	done    bool
}

// readAhead is how many entries of each machine wait to be merged.
const readAhead = 64

// open begins to read a machine's journal, in parts of about so many entries if it comes
// with the newest first. The caller has to close it.
func open(ctx context.Context, m registry.MachineID, from source, r api.JournalRequest, part int, timeout time.Duration) *journal {
	ctx, cancel := context.WithCancel(ctx)
	j := &journal{machine: m, entries: make(chan api.JournalEntry, readAhead), cancel: cancel}
	if timeout > 0 {
		j.late = time.After(timeout)
	}
	go func() {
		defer close(j.entries)
		j.err = readParts(ctx, from, r, part, func(e api.JournalEntry) {
			e.Machine = m
			select {
			case j.entries <- e:
			case <-ctx.Done():
			}
		})
	}()
	return j
}

// readParts passes on entries up to the last. If the newest come first, it asks for more
// only when the earlier ones were consumed: most machines have few of a cluster's last
// 1,000 lines.
func readParts(ctx context.Context, from source, r api.JournalRequest, part int, emit func(api.JournalEntry)) error {
	if !r.Reverse || r.Lines <= part {
		return copyEntries(ctx, from, r, emit)
	}
	var last api.JournalEntry
	same := 0 // an upper bound on the entries that come again because they have the last one's time
	for left := r.Lines; left > 0 && ctx.Err() == nil; part, same = 4*part, 4*same+10 {
		ask, before := r, last
		if ask.Lines = min(left, part); before.Cursor != "" {
			ask.Until = monitorcalls.JournalTime(before.Time)
			ask.Lines += same
		}
		got, known := 0, before.Cursor != ""
		err := copyEntries(ctx, from, ask, func(e api.JournalEntry) {
			got++
			if known && !e.Time.Before(before.Time) { // same time as the last entry: already taken, unless it comes after that entry
				known = e.Cursor != before.Cursor
				return
			}
			if known, last = false, e; left > 0 {
				emit(e)
				left--
			}
		})
		if err != nil || got < ask.Lines {
			return err
		}
	}
	return nil
}

// copyEntries passes on entries up to the last, or until ctx ends, which is not an error.
func copyEntries(ctx context.Context, from source, r api.JournalRequest, emit func(api.JournalEntry)) error {
	for e, err := range monitorcalls.ReadJournal(ctx, from, r) {
		if err != nil {
			return err
		}
		emit(e)
	}
	return nil
}

// close ends reading.
func (j *journal) close() {
	j.cancel()
	for range j.entries { // until it is closed
	}
}

// peek is the next entry; false when there are no more.
func (j *journal) peek() (api.JournalEntry, bool) {
	if j.has || j.done {
		return j.head, j.has
	}
	var e api.JournalEntry
	var ok bool
	select {
	case e, ok = <-j.entries:
	case <-j.late:
		select {
		case e, ok = <-j.entries: // the merge is late, not the machine
		default:
			j.close()
			j.err = api.NoAnswer("it takes too long")
		}
	}
	j.head, j.has, j.done, j.late = e, ok, !ok, nil
	return j.head, j.has
}

// failed says whether reading has ended with an error.
func (j *journal) failed() bool { return j.done && j.err != nil }

// merged yields the entries of several journals in the order of time, or newest first if
// they arrive that way. The entries of one machine stay in their order, whatever its
// clock did.
func merged(journals []*journal, newestFirst bool) iter.Seq[api.JournalEntry] {
	return func(yield func(api.JournalEntry) bool) {
		for {
			var next *journal
			for _, j := range journals {
				e, ok := j.peek()
				if !ok {
					continue
				}
				if next == nil || newestFirst && e.Time.After(next.head.Time) || !newestFirst && e.Time.Before(next.head.Time) {
					next = j
				}
			}
			if next == nil {
				return
			}
			next.has = false
			if next.last == "" || !newestFirst {
				next.last = next.head.Cursor
			}
			if !yield(next.head) {
				return
			}
		}
	}
}
