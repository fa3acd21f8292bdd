package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// journalAgain is how soon a machine that didn't answer is asked for its journal again.
	journalAgain = 2 * time.Second
	// sortFor is how long an entry waits for older ones of other machines.
	sortFor = 50 * time.Millisecond
	// clocksDiffer allows for clock differences: on a machine that was not asked before,
	// entries count as new from this long before the reader came.
	clocksDiffer = 10 * time.Second
	// placesPause is the pause between two looks at where the units are.
	placesPause = 200 * time.Millisecond
)

// journalFollower sends entries as they come, from wherever the units are or move to.
type journalFollower struct {
	*journalQuery
	before  map[registry.MachineID][]string // the units whose past entries were all sent
	entries chan api.JournalEntry
	reading map[registry.MachineID]map[string]bool
	known   map[string]bool // units that the registry has had
	readers sync.WaitGroup

	finished map[unit.Name]uint64 // see knownUnit; as at the last look
}

// errDestroyed is the normal end of following.
var errDestroyed = errors.New("all units are destroyed")

// follow sends new entries until ctx ends, or until all units that were asked for are
// destroyed. What the journals of these places had before was sent. It is an error if a machine
// that was asked for is removed.
func (q *journalQuery) follow(ctx context.Context, places map[registry.MachineID][]string) error {
	f := &journalFollower{journalQuery: q, before: places, entries: make(chan api.JournalEntry, readAhead),
		reading: map[registry.MachineID]map[string]bool{}, known: map[string]bool{}}
	f.finished = map[unit.Name]uint64{}
	ctx, stop := context.WithCancelCause(ctx)
	defer f.readers.Wait()
	defer stop(nil)
	f.readers.Go(func() { stop(f.trackUnits(ctx)) })
	for {
		select {
		case <-ctx.Done():
			switch cause := context.Cause(ctx); cause {
			case context.Canceled:
				return nil
			case errDestroyed:
				q.note("%s: destroyed", cmp.Or(strings.Join(q.Units, ", "), "application "+q.Set))
				return nil
			default:
				return cause
			}
		case e := <-f.entries:
			if q.send(f.gather(ctx, e)...) != nil {
				return nil // the reader left
			}
		}
	}
}

// gather waits a moment for more entries after the first, and sorts them.
func (f *journalFollower) gather(ctx context.Context, first api.JournalEntry) [][]byte {
	all := []api.JournalEntry{first}
	over := time.After(sortFor)
	for more := true; more; {
		select {
		case e := <-f.entries:
			all = append(all, e)
		case <-over:
			more = false
		case <-ctx.Done():
			more = false
		}
	}
	slices.SortStableFunc(all, func(a, b api.JournalEntry) int { return a.Time.Compare(b.Time) })
	lines := make([][]byte, len(all))
	for i, e := range all {
		lines[i] = e.JSON
	}
	return lines
}

// enqueueNote sends a note among the entries.
func (f *journalFollower) enqueueNote(ctx context.Context, format string, args ...any) {
	text := strings.TrimSuffix(string(calls.NoteLine(fmt.Sprintf(format, args...))), "\n")
	f.enqueue(ctx, api.JournalEntry{Time: f.Now(), JSON: []byte(text)})
}

func (f *journalFollower) enqueue(ctx context.Context, e api.JournalEntry) {
	select {
	case f.entries <- e:
	case <-ctx.Done():
	}
}

// trackUnits starts reading the journals of all machines where the units are.
func (f *journalFollower) trackUnits(ctx context.Context) error {
	var last time.Time // when anything was last there, once nothing is left
	for first := true; ; first = false {
		changed := f.Cache.Changed()
		p := f.Cached()
		there, err := f.startReaders(ctx, p, first)
		switch {
		case err != nil:
			return err
		case there:
			last = time.Time{}
		case last.IsZero():
			last = time.Now()
		case time.Since(last) > journalAgain: // its last entries may still have been on their way
			return errDestroyed
		}
		if !backoff.Sleep(ctx, placesPause) {
			return ctx.Err()
		}
		if !there {
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// startReaders begins to read on machines that a unit has moved to, and says whether there is
// anything left to follow.
func (f *journalFollower) startReaders(ctx context.Context, p *status.Snapshot, first bool) (there bool, err error) {
	known, unknown, err := f.units(p)
	if err != nil {
		return false, err
	}
	among, _, err := f.machines(p)
	if err != nil {
		return false, err // one was removed
	}
	news := map[registry.MachineID][]string{}
	add := func(m registry.MachineID, name string) {
		if !f.reading[m][name] {
			news[m] = append(news[m], name)
		}
	}
	there = slices.ContainsFunc(f.Units, isPattern)
	for _, u := range known {
		there, f.known[string(u.name)] = true, true
		for _, m := range f.machinesOf(p, u, among, first) {
			add(m, string(u.name))
		}
	}
	for _, name := range unknown {
		if f.known[name] {
			continue // it was destroyed; otherwise it is a unit of the machines themselves
		}
		there = true
		for _, m := range among {
			if p.Machine(m).State != api.StateDead {
				add(m, name)
			}
		}
	}
	for m, names := range news {
		f.begin(ctx, m, names, first)
	}
	return there, nil
}

// machinesOf returns those of some machines on which a unit is to be read.
func (f *journalFollower) machinesOf(
	p *status.Snapshot, u knownUnit, among []registry.MachineID, first bool,
) []registry.MachineID {
	wasMissed := !first && u.finished != f.finished[u.name] && u.finished != 0 && !f.isRead(u.name)
	f.finished[u.name] = u.finished
	on := u.on
	if wasMissed && len(on) == 0 && len(among) <= machinesSearchedMax { // a job has come and gone between two looks
		on = slices.DeleteFunc(slices.Clone(among), func(m registry.MachineID) bool { return !p.Machine(m).Reachable() })
	}
	return slices.DeleteFunc(slices.Clone(on), func(m registry.MachineID) bool {
		isTooEarly := f.Scope() != nil && visibility.Loaded(p.View, m, u.name) == "" // see ownEntries
		return isTooEarly || !slices.Contains(among, m)
	})
}

func (f *journalFollower) isRead(name unit.Name) bool {
	for _, names := range f.reading {
		if names[string(name)] {
			return true
		}
	}
	return false
}

// begin reads the journal of some units on a machine from now on.
func (f *journalFollower) begin(ctx context.Context, m registry.MachineID, names []string, first bool) {
	if f.reading[m] == nil {
		f.reading[m] = map[string]bool{}
	}
	seen := true
	for _, name := range names {
		f.reading[m][name] = true
		seen = seen && slices.Contains(f.before[m], name)
		if !first && f.known[name] && f.finished[unit.Name(name)] == 0 {
			f.enqueueNote(ctx, "%s is on %s now", name, f.hostname(m))
		}
	}
	r := f.on(m, names)
	if !seen {
		r.After = nil
	}
	if r.Follow, r.Lines = true, -1; r.After == nil {
		r.Since = fmt.Sprintf("@%d", f.now.Add(-clocksDiffer).Unix())
	}
	reported := f.reported[m]
	f.readers.Go(func() { f.keepReading(ctx, m, r, reported) })
}

// keepReading copies a machine's new entries until ctx ends, also when the machine
// doesn't answer for a while. The reader is told about that once.
func (f *journalFollower) keepReading(ctx context.Context, m registry.MachineID, r api.JournalRequest, reported bool) {
	for ctx.Err() == nil {
		p := f.Cached()
		err := copyEntries(ctx, f.journalOf(p, m), r, func(e api.JournalEntry) {
			r.After = map[registry.MachineID]string{m: e.Cursor}
			f.enqueue(ctx, e)
		})
		if err != nil && !reported && ctx.Err() == nil {
			reported = true
			f.enqueueNote(ctx, "machine %s: %v", f.hostname(m), err)
		}
		backoff.Sleep(ctx, journalAgain)
	}
}
