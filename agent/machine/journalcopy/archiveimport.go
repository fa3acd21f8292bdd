package journalcopy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// importsMax is how often journalctl may fail at a start before the archive goes on without it.
	importsMax = 5
	// importBatch is how many imported entries share one sync.
	importBatch = 1000
)

var errNoJournal = errors.New("read the journal")

// catchUp imports the events that only the journal has: those from before the archive, and those that
// a crash or a full disk has kept from the files. It returns false if ctx has ended first.
func (a *Archive) catchUp(ctx context.Context) bool {
	tried := sync.OnceFunc(func() { close(a.tried) })
	defer tried()
	var pause time.Duration
	for attempt := 1; ; attempt++ {
		var err error
		for _, s := range a.all() {
			err = errors.Join(err, a.importInto(ctx, s))
		}
		if err != nil && ctx.Err() != nil {
			return false
		}
		if err != nil && attempt == 1 {
			a.Log.Warn("the journal's events are not stored yet", "error", err)
		}
		if err == nil || errors.Is(err, errNoJournal) && attempt >= importsMax {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.isNew = false
			return true
		}
		tried()
		pause = backoff.Double(pause, time.Second, retryMax)
		backoff.Sleep(ctx, pause)
	}
}

// importInto appends the journal's entries that are newer than all of the series.
func (a *Archive) importInto(ctx context.Context, s *series) error {
	since, _ := s.newestIn(s.segments...) // a reader gets that error
	if start := time.Now().Add(-a.Retention); start.After(since) {
		since = start
	}
	r := api.JournalRequest{Units: []string{string(monitorcalls.DaemonStream)}, Fields: [][]string{s.matches}, Lines: -1}
	if since.Unix() > 0 {
		r.Since = monitorcalls.JournalTime(since)
	}
	var batch []line
	for e, err := range monitorcalls.ReadJournal(ctx, a.Journal, r) {
		if err != nil {
			return fmt.Errorf("%w: %w", errNoJournal, err)
		}
		entry, ownCursor := importedFields(e)
		if ownCursor != "" {
			e.Time = monitorcalls.TimeOfCursor(ownCursor)
		}
		isOfThisRun := ownCursor != "" && !e.Time.Before(a.opened)
		if isOfThisRun || !e.Time.After(since) || a.seriesOf(entry) != s {
			continue
		}
		batch = append(batch, a.encode(entry, e.Time, cmp.Or(ownCursor, e.Cursor)))
		if len(batch) < importBatch {
			continue
		}
		if err := a.write(s, batch, func(int) {}); err != nil {
			return err
		}
		batch = nil
	}
	return cmp.Or(a.write(s, batch, func(int) {}), ctx.Err())
}

// importedFields returns the fields that [Archive.Add] would have kept, and the cursor that it has given.
func importedFields(e api.JournalEntry) (entry map[string]string, ownCursor string) {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(e.JSON, &fields) // it was read before
	entry = map[string]string{}
	for key, value := range fields {
		if key == "_HOSTNAME" || !strings.HasPrefix(key, "_") && key != cursorField {
			entry[key] = textOf(value)
		}
	}
	return entry, textOf(fields[cursorField])
}
