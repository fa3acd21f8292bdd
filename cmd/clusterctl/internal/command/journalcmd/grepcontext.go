package journalcmd

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// contextLines says how many lines around each match of --grep are printed.
type contextLines struct{ before, after, both int }

func (c *contextLines) addFlags(flags *pflag.FlagSet) {
	flags.IntVarP(&c.after, "after-context", "A", 0, "with --grep: also print this many lines of the same unit and machine after each match")
	flags.IntVarP(&c.before, "before-context", "B", 0, "the same before each match")
	flags.IntVarP(&c.both, "context-lines", "C", 0, "the same before and after each match")
}

// filter returns the filter that the flags ask for; nil: they ask for no context.
func (c contextLines) filter(flags *pflag.FlagSet, ask api.JournalRequest) (*contextFilter, error) {
	switch {
	case min(c.before, c.after, c.both) < 0:
		return nil, cli.UsageError("journal: the number of context lines is negative")
	case c == contextLines{}:
		return nil, nil
	case ask.Grep == "":
		return nil, cli.UsageError("journal: -A, -B and -C print the lines around a match; add --grep PATTERN")
	}
	if !flags.Changed("before-context") {
		c.before = c.both
	}
	if !flags.Changed("after-context") {
		c.after = c.both
	}
	pattern, err := monitorcalls.JournalPattern(ask.Grep)
	if err != nil {
		return nil, cli.UsageError("journal: --grep: %v; with context lines, the syntax is that of RE2", err)
	}
	return &contextFilter{contextLines: c, pattern: pattern, isLive: ask.Follow, streams: map[streamID]*stream{}}, nil
}

// contextFilter finds matches and their context, as grep does. The lines around a match are those of
// its own unit on its own machine, whatever others wrote meanwhile. journalctl has no such option, so
// the filter gets all lines.
type contextFilter struct {
	contextLines
	pattern *regexp.Regexp
	from    time.Time // earlier lines are only context
	// isLive passes each line on at once. Otherwise a group is passed on whole, before the next one.
	isLive bool

	streams map[streamID]*stream
	queue   []*group // those that may have more to pass on, in the order of their first matches
	last    *group   // of the line that was passed on last
}

type streamID struct {
	machine registry.MachineID
	unit    string
}

// stream is the output of one unit on one machine.
type stream struct {
	recent []api.JournalEntry // the lines before a next match
	owed   int                // how many lines after the last match are still to come
	group  *group             // nil: a next match begins a new one
}

// group is a run of a stream's lines without a gap.
type group struct {
	pending  []api.JournalEntry
	isClosed bool
}

// request returns the request for the lines to filter. If ask is for the last matches, the cluster is
// first asked when the oldest of them was written.
func (f *contextFilter) request(
	ctx context.Context, client *api.Client, ask api.JournalRequest,
) (api.JournalRequest, error) {
	if ask.Lines > 0 {
		matches := ask
		matches.Follow = false
		for e, err := range client.ReadJournal(ctx, matches) {
			if err != nil {
				return ask, err
			}
			if e.Note == "" && f.from.IsZero() {
				f.from = e.Time
			}
		}
		ask.Lines = -1
	}
	ask.Grep = ""
	return ask, nil
}

// add takes the next entry.
func (f *contextFilter) add(e api.JournalEntry) {
	fields := fieldsOf(e)
	id := streamID{e.Machine, fields.unit()}
	s := f.streams[id]
	if s == nil {
		s = &stream{}
		f.streams[id] = s
	}
	switch {
	case !e.Time.Before(f.from) && f.pattern.MatchString(fields.text("MESSAGE")):
		if s.group == nil {
			s.group = &group{}
			f.queue = append(f.queue, s.group)
		}
		s.group.pending = append(append(s.group.pending, s.recent...), e)
		s.recent = nil
		s.owed = f.after
	case s.owed > 0:
		s.group.pending = append(s.group.pending, e)
		s.owed--
	default:
		s.recent = append(s.recent, e)
		if len(s.recent) > f.before {
			s.skipOldest()
		}
	}
}

// skipOldest leaves a line out, which ends the stream's group.
func (s *stream) skipOldest() {
	s.recent = s.recent[1:]
	if s.group != nil {
		s.group.isClosed = true
		s.group = nil
	}
}

// flush passes on the lines that are due, and at the end all. afterGap says that a line does not
// continue the one before.
func (f *contextFilter) flush(isEnd bool, print func(e api.JournalEntry, afterGap bool) error) error {
	for _, g := range f.queue {
		for _, e := range g.pending {
			if err := print(e, f.last != nil && f.last != g); err != nil {
				return err
			}
			f.last = g
		}
		g.pending = nil
		if !g.isClosed && !f.isLive && !isEnd {
			break
		}
	}
	isDone := func(g *group) bool { return g.isClosed && len(g.pending) == 0 }
	if len(f.queue) > 0 && (f.isLive || isDone(f.queue[0])) { // otherwise a long queue would be searched for each line
		f.queue = slices.DeleteFunc(f.queue, isDone)
	}
	return nil
}
