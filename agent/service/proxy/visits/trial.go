package visits

import (
	"net/netip"

	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

const (
	// habitsMax bounds a report. With that many, the sums decide.
	habitsMax = 256
	// habitsPerClient keeps one client from using them up. Its further failures are counted together.
	habitsPerClient = 8
)

// trial counts the visits of one watched run, and those of the old instances meanwhile.
type trial struct {
	round    int
	sums     evidence.Visits // without habits
	habits   map[habitKey]*habit
	byTarget map[uint64][]*habit
	clients  map[netip.Prefix]int // how many habits each has
}

// habitKey has no hash for the further failures of a client.
type habitKey struct {
	client  netip.Prefix
	isWrite bool
	hash    uint64
}

type habit = evidence.Habit

func newTrial(round int, past *history) *trial {
	t := &trial{
		round: round, habits: map[habitKey]*habit{}, byTarget: map[uint64][]*habit{}, clients: map[netip.Prefix]int{},
	}
	if past != nil {
		t.sums.Reads.Before = past.reads
		t.sums.Writes.Before = past.writes
	}
	return t
}

func keyOf(v Visit) habitKey { return habitKey{v.Client, v.IsWrite, v.Habit} }

func (t *trial) addOld(v Visit, hasFailed bool) {
	t.sums.Of(v.IsWrite).Old.Count(hasFailed)
	if h := t.habits[keyOf(v)]; h != nil {
		h.Old.Count(hasFailed)
	}
}

func (t *trial) addNew(v Visit, outcome Outcome, past *history) {
	hasFailed := outcome != Served
	if outcome == Unready {
		t.sums.Unready++
	}
	t.sums.Of(v.IsWrite).New.Count(hasFailed)
	for _, h := range t.byTarget[v.Target] {
		if h.Client != v.Client {
			h.Others.Count(hasFailed)
		}
	}
	h := t.habits[keyOf(v)]
	if h == nil && hasFailed {
		h = t.begin(v, past)
	}
	if h == nil {
		return
	}
	h.New.Count(hasFailed)
	if isReliable(past.tally(v.Exact)) {
		h.Repeated.Count(hasFailed)
	}
}

// begin returns the habit for a failure that has none yet; nil if there is no room.
func (t *trial) begin(v Visit, past *history) *habit {
	key := keyOf(v)
	if t.clients[v.Client] >= habitsPerClient {
		key.hash = 0
	}
	if h := t.habits[key]; h != nil || len(t.habits) >= habitsMax {
		return h
	}
	h := &habit{Client: v.Client, IsWrite: v.IsWrite}
	t.habits[key] = h
	t.clients[v.Client]++
	if key.hash != 0 {
		h.IsProbed = v.IsProbed
		h.Before = past.tally(v.Habit)
		t.byTarget[v.Target] = append(t.byTarget[v.Target], h)
	}
	return h
}

func (t *trial) read() evidence.Visits {
	all := t.sums
	for _, h := range t.habits {
		all.Habits = append(all.Habits, *h)
	}
	return all
}
