package journalcopy

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// Journal writes entries of this machine's journal, a line of JSON each.
type Journal func(context.Context, api.JournalRequest, io.Writer) error

// entries has those of some streams, the oldest first.
type entries = map[monitorcalls.JournalStream][]string

// position is that of an entry in the journal; zero: before the first one.
type position struct {
	cursor string
	time   time.Time
}

// read passes on entries until more returns false.
func (j Journal) read(ctx context.Context, r api.JournalRequest, more func(api.JournalEntry) bool) error {
	r.Show = copiedFields()
	for e, err := range monitorcalls.ReadJournal(ctx, j, r) {
		if err != nil || !more(e) {
			return err
		}
	}
	return ctx.Err()
}

// end is the position of the newest entry.
func (j Journal) end(ctx context.Context) (end position, err error) {
	err = j.read(ctx, api.JournalRequest{Lines: 1}, func(e api.JournalEntry) bool {
		end = position{e.Cursor, e.Time}
		return true
	})
	return end, err
}

// after returns the entries after a position, and that of the last one. They are nil if the
// journal has more than limit.
func (j Journal) after(ctx context.Context, from position, limit int) (found entries, end position, err error) {
	r := api.JournalRequest{Lines: -1}
	if from.cursor != "" {
		r.After = map[registry.MachineID]string{"": from.cursor}
	}
	found, end = entries{}, from
	err = j.read(ctx, r, func(e api.JournalEntry) bool {
		if limit--; limit < 0 {
			found = nil
			return false
		}
		for _, s := range streamsOf(e.JSON) {
			found[s] = append(found[s], shortened(e.JSON))
		}
		end = position{e.Cursor, e.Time}
		return true
	})
	return found, end, err
}

// surplusMax is how many needless entries cost about as much as another run of journalctl.
const surplusMax = 200

// last returns the last entries since a time, of one of the [groups]. It reads backwards, and
// asks again without the streams that are full: the cost does not depend on how much a unit writes.
func (j Journal) last(ctx context.Context, group []monitorcalls.JournalStream, since time.Time) (entries, error) {
	found := entries{}
	full := func(s monitorcalls.JournalStream) bool { return len(found[s]) == s.Kept() }
	for open := slices.Clone(group); len(open) > 0; open = slices.DeleteFunc(open, full) {
		for _, s := range open {
			delete(found, s)
		}
		surplus := 0
		err := j.read(ctx, backwards(open, since), func(e api.JournalEntry) bool {
			for _, s := range streamsOf(e.JSON) {
				switch {
				case !slices.Contains(open, s):
				case full(s):
					surplus++
				default:
					found[s] = append(found[s], shortened(e.JSON))
				}
			}
			return surplus < surplusMax
		})
		if err != nil {
			return nil, err
		}
		if surplus < surplusMax {
			break
		}
	}
	for _, newestFirst := range found {
		slices.Reverse(newestFirst)
	}
	return found, nil
}

// groupMax is how many units journalctl is asked for at once. Its time for each entry grows with them.
const groupMax = 32

// groups divides streams into those that one request can ask for, events first.
func groups(streams []monitorcalls.JournalStream) (all [][]monitorcalls.JournalStream) {
	var units []monitorcalls.JournalStream
	for _, s := range slices.Sorted(slices.Values(streams)) {
		if s.OfEvents() {
			all = append(all, []monitorcalls.JournalStream{s})
		} else {
			units = append(units, s)
		}
	}
	return slices.AppendSeq(all, slices.Chunk(units, groupMax))
}

// backwards asks for the entries of a group, the newest first.
func backwards(group []monitorcalls.JournalStream, since time.Time) api.JournalRequest {
	r := api.JournalRequest{Lines: -1, Reverse: true}
	if !since.IsZero() {
		r.Since = monitorcalls.JournalTime(since)
	}
	if !group[0].OfEvents() {
		for _, s := range group {
			r.Units = append(r.Units, string(s))
		}
		return r
	}
	if !since.IsZero() {
		r.Since = monitorcalls.JournalTime(since.Add(-journalDelayMax))
	}
	r.Control = true // an [Archive] answers that
	r.Units = []string{string(monitorcalls.DaemonStream)}
	r.Fields = [][]string{eventMatches(group[0])}
	return r
}

// journalDelayMax is how much later than in the [Archive] an event may be dated in the journal.
const journalDelayMax = time.Second

// eventMatches are the fields of which each entry of a stream of events has one.
func eventMatches(stream monitorcalls.JournalStream) (kinds []string) {
	for _, kind := range registry.Events() {
		if (kind == registry.EventChange) == (stream == monitorcalls.AuditStream) {
			kinds = append(kinds, "CLUSTERD_EVENT="+kind)
		}
	}
	return kinds
}

// Stamp returns a text that changes when this machine's journal does. journald writes through a
// memory map, and then truncates the file to its own size so that readers notice.
func Stamp() string {
	var stamp strings.Builder
	for _, dir := range []string{"/var/log/journal", "/run/log/journal"} {
		files, _ := filepath.Glob(dir + "/*/*.journal") // the pattern is valid
		for _, path := range files {
			if archived := strings.Contains(path, "@"); archived {
				continue
			}
			if info, err := os.Stat(path); err == nil {
				fmt.Fprintln(&stamp, info.ModTime().UnixNano())
			}
		}
	}
	return stamp.String()
}
