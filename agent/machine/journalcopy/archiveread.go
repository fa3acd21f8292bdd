package journalcopy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// followerLinesMax is how far a reader of new events may fall behind.
const followerLinesMax = 10_000

// selection is a request for events.
type selection struct {
	since, until time.Time // both included; a zero until has no limit
	// An entry must match one alternative, by containing one text of each of its groups.
	alternatives [][][][]byte
}

// selectionOf returns false for a request that only the journal can answer.
func selectionOf(r api.JournalRequest) (s selection, ok bool) {
	since, sinceOK := monitorcalls.ParseTime(r.Since)
	until, untilOK := monitorcalls.ParseTime(r.Until)
	ofDaemon := r.Control && slices.Equal(r.Units, []string{string(monitorcalls.DaemonStream)})
	isPlain := sinceOK && untilOK && r.Priority+r.Grep+r.Boot == "" && len(r.Fields) > 0
	if !ofDaemon || !isPlain {
		return s, false
	}
	s = selection{since: since, until: until}
	for _, cursor := range r.After { // there is only this machine's
		s.since = monitorcalls.TimeOfCursor(cursor).Add(time.Microsecond)
	}
	for _, fields := range r.Fields {
		byKey := map[string][][]byte{}
		for _, field := range fields {
			key, value, _ := strings.Cut(field, "=")
			if !strings.HasPrefix(key, "CLUSTERD_") {
				return s, false
			}
			text, _ := json.Marshal(map[string]string{key: value}) // as in an entry; texts always have a JSON form
			byKey[key] = append(byKey[key], text[1:len(text)-1])
		}
		if byKey["CLUSTERD_EVENT"] == nil {
			return s, false
		}
		// The short groups exclude most entries, such as those of other units.
		groups := slices.SortedFunc(maps.Values(byKey), func(a, b [][]byte) int { return len(a) - len(b) })
		s.alternatives = append(s.alternatives, groups)
	}
	return s, true
}

func (s selection) isAfterEnd(t time.Time) bool { return !s.until.IsZero() && t.After(s.until) }

func (s selection) has(l line) bool {
	if l.time.Before(s.since) || s.isAfterEnd(l.time) {
		return false
	}
	contains := func(text []byte) bool { return bytes.Contains(l.json, text) }
	lacks := func(group [][]byte) bool { return !slices.ContainsFunc(group, contains) }
	matches := func(groups [][][]byte) bool { return !slices.ContainsFunc(groups, lacks) }
	return slices.ContainsFunc(s.alternatives, matches) && json.Valid(l.json)
}

// Entries is a [Journal] that answers requests for events from the archive, and passes others on.
func (a *Archive) Entries(ctx context.Context, r api.JournalRequest, w io.Writer) error {
	wanted, ofEvents := selectionOf(r)
	a.mu.Lock()
	isNew := a.isNew
	a.mu.Unlock()
	if !ofEvents || isNew {
		return a.Journal(ctx, r, w)
	}
	select {
	case <-a.tried:
	case <-ctx.Done():
		return nil
	}
	if start := time.Now().Add(-a.Retention); start.After(wanted.since) {
		wanted.since = start
	}
	newestFirst := r.Reverse && !r.Follow
	backwards := newestFirst || r.Lines >= 0
	f := &follower{wake: make(chan struct{}, 1)}
	defer a.unfollow(f)
	found := mergedLines(a.sources(wanted, backwards, f), backwards)
	if !r.Follow {
		a.unfollow(f)
	}
	if err := writeLines(ctx, w, found, r.Lines, backwards != newestFirst); err != nil || !r.Follow {
		return err
	}
	return a.follow(ctx, f, wanted, w)
}

// sources returns what each series has now, and has all later entries sent to f.
func (a *Archive) sources(wanted selection, backwards bool, f *follower) (all []iter.Seq2[line, error]) {
	hostname := a.Hostname()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.followers[f] = true
	for _, s := range a.all() {
		all = append(all, s.selected(s.segments, s.pending, wanted, backwards))
		cut := fmt.Sprintf("were deleted early, to stay within EventsMiB=%d; raise that setting there", a.BytesMax>>20)
		all = append(all, a.gapEntry(wanted, s.gaps.Cut, hostname, s.what, cut))
		all = append(all, a.gapEntry(wanted, s.gaps.Lost, hostname, "some "+s.what, "were lost, because its disk took none"))
	}
	return all
}

// selected yields the wanted entries of some segments, and of those in memory after them.
func (s *series) selected(segments []segment, pending []line, wanted selection, backwards bool) iter.Seq2[line, error] {
	parts := []func() ([]line, error){}
	for _, g := range segments {
		if g.end().After(wanted.since) && !wanted.isAfterEnd(g.first) {
			parts = append(parts, func() ([]line, error) { return s.lines(g) })
		}
	}
	parts = append(parts, func() ([]line, error) { return slices.Clone(pending), nil })
	if backwards {
		slices.Reverse(parts)
	}
	return func(yield func(line, error) bool) {
		for _, read := range parts {
			lines, err := read()
			if err != nil {
				yield(line{}, fmt.Errorf("read stored events: %w", err))
				return
			}
			if backwards {
				slices.Reverse(lines)
			}
			for _, l := range lines {
				if wanted.has(l) && !yield(l, nil) {
					return
				}
			}
		}
	}
}

// gapEntry yields an entry that says what is missing up to a time, if the selection begins before that.
// It has its place among the events, so that it is shown only if the answer goes back so far.
func (a *Archive) gapEntry(wanted selection, unixMicro int64, hostname, what, why string) iter.Seq2[line, error] {
	return func(yield func(line, error) bool) {
		at := time.UnixMicro(unixMicro)
		if unixMicro == 0 || at.Before(wanted.since) {
			return
		}
		text := fmt.Sprintf("%s up to %s %s", what, at.UTC().Format("2006-01-02 15:04:05 MST"), why)
		if wanted.isAfterEnd(at) {
			at = wanted.until.Add(time.Microsecond) // a reader that goes on from an entry's time skips what is later
		}
		entry, _ := json.Marshal(map[string]string{ // texts always have a JSON form
			"__CURSOR": monitorcalls.CursorAt(at), timeField: strconv.FormatInt(at.UnixMicro(), 10),
			"_MACHINE_ID": string(a.Machine), "_HOSTNAME": hostname, "MESSAGE": text, monitorcalls.GapField: text,
			"CLUSTERD_EVENT": registry.EventMachine, "CLUSTERD_MACHINE": string(a.Machine),
		})
		yield(line{at, entry}, nil)
	}
}

// mergedLines merges by time, and keeps the order of each source.
func mergedLines(sources []iter.Seq2[line, error], backwards bool) iter.Seq2[line, error] {
	type head struct {
		line
		next func() (line, error, bool)
	}
	return func(yield func(line, error) bool) {
		var heads []head
		advance := func(next func() (line, error, bool)) error {
			l, err, has := next()
			if has {
				heads = append(heads, head{l, next})
			}
			return err
		}
		var err error
		for _, source := range sources {
			next, stop := iter.Pull2(source)
			defer stop()
			err = errors.Join(err, advance(next))
		}
		for err == nil && len(heads) > 0 {
			slices.SortFunc(heads, func(a, b head) int { return b.time.Compare(a.time) })
			if backwards {
				slices.Reverse(heads)
			}
			first := heads[len(heads)-1]
			heads = heads[:len(heads)-1]
			if !yield(first.line, nil) {
				return
			}
			err = advance(first.next)
		}
		if err != nil {
			yield(line{}, err)
		}
	}
}

// writeLines writes at most limit entries, or all if that is negative.
func writeLines(ctx context.Context, w io.Writer, found iter.Seq2[line, error], limit int, reversed bool) error {
	out := bufio.NewWriter(w)
	var held [][]byte
	for l, err := range found {
		if err != nil {
			return err
		}
		if limit == 0 || ctx.Err() != nil {
			break
		}
		limit--
		if reversed {
			held = append(held, bytes.Clone(l.json))
		} else if _, err := fmt.Fprintf(out, "%s\n", l.json); err != nil {
			return err
		}
	}
	for _, entry := range slices.Backward(held) {
		fmt.Fprintf(out, "%s\n", entry) // Flush has the error
	}
	return out.Flush()
}

// follower is a reader of new events. The archive's lock guards it.
type follower struct {
	lines  []line
	behind bool
	wake   chan struct{}
}

func (f *follower) enqueue(l line) {
	f.behind = f.behind || len(f.lines) == followerLinesMax
	if !f.behind {
		f.lines = append(f.lines, l)
	}
	signal(f.wake)
}

func (a *Archive) unfollow(f *follower) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.followers, f)
}

func (a *Archive) follow(ctx context.Context, f *follower, wanted selection, w io.Writer) error {
	wanted.since = time.Time{} // a new event counts even if the clock was set back
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.wake:
		}
		a.mu.Lock()
		taken := *f
		f.lines = nil
		a.mu.Unlock()
		for _, l := range taken.lines {
			if !wanted.has(l) {
				continue
			}
			if _, err := fmt.Fprintf(w, "%s\n", l.json); err != nil {
				return err
			}
		}
		if taken.behind {
			return errors.New("events come faster than they are read") // the control machine resumes at its cursor
		}
	}
}
