package watch

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// Releases knows the units that a release still judges.
type Releases interface {
	WatchOf(*state.Unit) time.Duration
}

// Orders answers the assigner. It keeps nothing.
type Orders struct {
	*state.State
	releases Releases
}

// New returns the orders for a state.
func New(s *state.State, releases Releases) *Orders { return &Orders{s, releases} }

// MillisOn returns watch_ms for the assignment of a unit's present generation.
func (ws *Orders) MillisOn(u *state.Unit, id registry.MachineID) int64 {
	length := ws.lengthOf(u)
	has := u.Assigned.At(id)
	isIdle := u.Observed.At(id).GetWatch() == registry.WatchState_WATCH_NONE
	if length == 0 && isIdle && has.GetGeneration() == u.Record.Generation {
		return has.GetWatchMs() // its machine checks nothing, so the end is not worth a write
	}
	return length.Milliseconds()
}

func (ws *Orders) lengthOf(u *state.Unit) time.Duration {
	switch {
	case u.Record.Target != registry.Target_LAUNCHED:
		return 0
	case rolling.PhaseOf(u.Record) == rolling.Forward:
		return ws.SettleOf(u)
	case isWatchedByClient(u):
		return ws.StartWatchOf(u)
	}
	return ws.releases.WatchOf(u)
}

func isWatchedByClient(u *state.Unit) bool {
	return u.Record.GetWatchGeneration() != 0 && u.Record.WatchGeneration == u.Record.Generation
}

// NoteEnd ends a client's watch once all copies have passed.
func (ws *Orders) NoteEnd(u *state.Unit) state.Change {
	c := state.Change{Unit: u.Name, Note: "start has passed its watch"}
	if !isWatchedByClient(u) || len(u.Assigned) == 0 {
		return c
	}
	for id := range u.Assigned.All() {
		o := u.Observed.At(id)
		if o.GetWatch() != registry.WatchState_WATCH_PASSED || o.Generation != u.Record.Generation {
			return c
		}
	}
	next := proto.CloneOf(u.Record)
	next.WatchGeneration = 0
	c.Put(registry.UnitKey(u.Name), next, u.Modified)
	return c
}
