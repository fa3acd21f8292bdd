package applimit

import (
	"iter"
	"strings"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller tells placement the limits of sets, and which units count against them. Placement
// learns a unit's set only if that has a limit.
type Controller struct {
	*state.State
	handlers Handlers

	templates  state.UnitDecoder
	offControl map[string]bool // the sets that stay off control machines; false: it did earlier
}

// Handlers knows the units that others name in OnFailure= or OnSuccess=.
type Handlers interface {
	IsHandler(unit.Name) bool
	All() iter.Seq[unit.Name]
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, handlers Handlers) *Controller {
	return &Controller{State: s, handlers: handlers, offControl: map[string]bool{}}
}

// Attach implements [controller.Controller].
func (sl *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.GrantsPrefix, sl.apply)
	h.NeedsSync.Add(func(u *state.Unit, _ *placement.Unit) bool { return sl.setOf(u) != "" || sl.staysOffControl(u) })
	h.DescribeUnit.Add(sl.complete)
	h.DescribeUnit.Add(sl.keepOffControl)
	h.AfterSync.Add(sl.wake)
}

// apply takes a set's grant. One that can't be read leaves the limit as it was. While the first
// list is loading, the units are still to come.
func (sl *Controller) apply(set string, e registry.Event) {
	g := state.ReadEvent[registry.Grant](sl.Records, e)
	if g == nil && !e.Deleted {
		return
	}
	was := sl.Cluster.IsLimited(set)
	sl.Queue.Mark(sl.Cluster.SetLimit(strings.Clone(set), placement.Limit{Memory: g.GetMemoryBytes(), CPU: g.GetCpuMillis()})...)
	sl.markHandlers()
	isNewlyLimited, hasOtherMachines := !was && sl.Cluster.IsLimited(set), sl.offControl[set] != g.GetWorkersOnly()
	if hasOtherMachines {
		sl.offControl[strings.Clone(set)] = g.GetWorkersOnly()
	}
	if !sl.Listed || !isNewlyLimited && !hasOtherMachines {
		return
	}
	for rec := range sl.Records.Range(registry.Prefix(registry.UnitsPrefix)) {
		u := &state.Unit{Name: unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))}
		u.Record, _ = sl.Records.Units.Decode(rec)
		if sl.Records.SetOf(u, &sl.templates) == set {
			sl.Queue.Mark(u.Name)
		}
	}
}

// setOf returns a unit's set if that has a limit.
func (sl *Controller) setOf(u *state.Unit) string {
	if !sl.Cluster.HasLimits() || u.Record == nil {
		return ""
	}
	set := sl.Records.SetOf(u, &sl.templates)
	if !sl.Cluster.IsLimited(set) {
		return ""
	}
	return set
}

// complete adds to what placement is told of a unit what its set's limit needs.
func (sl *Controller) complete(u *state.Unit, to *placement.Unit) {
	if u.Record == nil {
		return
	}
	if to.Set = sl.setOf(u); to.Set == "" {
		return
	}
	file := unit.Hash(u.Record.File)
	to.Settling = to.Wanted && (rolling.PhaseOf(u.Record) == rolling.Forward || state.Sources(to.Source).Current() != file)
	to.Restored = u.Record.Release.GetPlacedBefore() && u.Record.Release.Generation == u.Record.Generation
	to.Handler = sl.handlers.IsHandler(u.Name) && !to.Destroyed && (!to.Launched || u.Finished())
	if to.Wanted || !to.Handler {
		return
	}
	// It is loaded without being wanted, so its file has not been read.
	if asks, err := sl.Files.DemandsOf(u, file, placement.Unit{}); err == nil {
		to.Needs, to.Unbounded = asks.Needs, asks.Unbounded
	}
	for _, a := range u.Assigned.All() {
		to.Changed = to.Changed || a.Live() && a.File != u.Record.File && a.Generation < u.Record.Generation
	}
}

// wake marks the units that may fit now that others of their set need less.
func (sl *Controller) wake() {
	if names, freed := sl.Cluster.LimitWakes(); freed {
		sl.Queue.Mark(names...)
		sl.markHandlers()
	}
}

// markHandlers marks the handlers that wait for something.
func (sl *Controller) markHandlers() {
	for name := range sl.handlers.All() {
		if sl.Records.Pended[name] {
			sl.Queue.Mark(name)
		}
	}
}
