package engine

import (
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// setLimits tells placement the limits of sets, and which units count against them. Placement
// learns a unit's set only if that has a limit.
type setLimits struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	files    *files
	handlers *handlers

	templates unitDecoder
}

// apply takes a set's grant. One that can't be read leaves the limit as it was. While the first
// list is loading, the units are still to come.
func (sl *setLimits) apply(set string, e registry.Event, loading bool) {
	g := readEvent[registry.Grant](sl.records, e)
	if g == nil && !e.Deleted {
		return
	}
	was := sl.cluster.IsLimited(set)
	sl.queue.mark(sl.cluster.SetLimit(strings.Clone(set), placement.Limit{Memory: g.GetMemoryBytes(), CPU: g.GetCpuMillis()})...)
	sl.markHandlers()
	if loading || was || !sl.cluster.IsLimited(set) {
		return
	}
	for rec := range sl.records.Range(registry.Prefix(registry.UnitsPrefix)) {
		u := &unitEntry{name: unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))}
		if u.rec, _ = sl.records.units.decode(rec); sl.setOf(u) == set {
			sl.queue.mark(u.name)
		}
	}
}

// setOf returns a unit's set if that has a limit. An instance without a set, as the engine or
// clusterctl scale makes it, counts for the set of its template.
func (sl *setLimits) setOf(u *unitEntry) string {
	if !sl.cluster.HasLimits() || u.rec == nil {
		return ""
	}
	set := u.rec.Set
	if template, ok := u.name.Template(); ok && set == "" {
		set = readUnit(sl.records, template, &sl.templates).unit.GetSet()
	}
	if !sl.cluster.IsLimited(set) {
		return ""
	}
	return set
}

// complete adds to what placement is told of a unit what its set's limit needs.
func (sl *setLimits) complete(u *unitEntry, to *placement.Unit) {
	if u.rec == nil {
		return
	}
	if to.Set = sl.setOf(u); to.Set == "" {
		return
	}
	file := unit.Hash(u.rec.File)
	to.Settling = to.Wanted && (rollout.PhaseOf(u.rec) == rollout.Forward || sources(to.Source).current() != file)
	to.Restored = u.rec.Release.GetPlacedBefore() && u.rec.Release.Generation == u.rec.Generation
	to.Handler = sl.handlers.users[u.name] != nil && !to.Destroyed && (!to.Launched || u.finished())
	if to.Wanted || !to.Handler {
		return
	}
	// It is loaded without being wanted, so its file has not been read.
	if asks, err := sl.files.demandsOf(u, file, placement.Unit{}); err == nil {
		to.Needs, to.Unbounded = asks.needs, asks.unbounded
	}
	for _, a := range u.assigned.all() {
		to.Changed = to.Changed || a.live() && a.File != u.rec.File && a.Generation < u.rec.Generation
	}
}

// wake marks the units that may fit now that others of their set need less.
func (sl *setLimits) wake() {
	if names, freed := sl.cluster.LimitWakes(); freed {
		sl.queue.mark(names...)
		sl.markHandlers()
	}
}

// markHandlers marks the handlers that wait for something.
func (sl *setLimits) markHandlers() {
	for name := range sl.handlers.users {
		if sl.records.pended[name] {
			sl.queue.mark(name)
		}
	}
}

// isOverLimit says that a set's limit keeps a unit off some or all machines.
func isOverLimit(d placement.Decision) bool {
	return len(d.Refusals) > 0 && d.Refusals[0].Rule == placement.RuleSetLimit
}
