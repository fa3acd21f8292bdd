package oneoff

import (
	"path"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
)

// Controller knows the one-off units and the leases.
type Controller struct {
	*state.State
	units  map[unit.Name]bool // those that are not being destroyed
	leases map[string]bool    // by key
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{State: s, units: map[unit.Name]bool{}, leases: map[string]bool{}}
}

// Attach implements [controller.Controller].
func (oc *Controller) Attach(h *controller.Hooks) {
	h.Watch(unitcalls.OneOffPrefix, func(_ string, e registry.Event) {
		key := strings.Clone(e.Key)
		state.SetMember(oc.leases, key, !e.Deleted)
		if name := unit.Name(path.Base(key)); oc.units[name] {
			oc.Queue.Mark(name)
		}
	})
	h.NeedsSync.Add(func(u *state.Unit, _ *placement.Unit) bool { return isLive(u) })
	h.UnitSynced.Add(func(u *state.Unit, _ *placement.Unit) { state.SetMember(oc.units, u.Name, isLive(u)) })
	// It must not be placed again while its record is being changed.
	h.Withholds.Add(func(name unit.Name) bool { return oc.units[name] && oc.whyOver(oc.Records.Unit(name)) != "" })
}

func isLive(u *state.Unit) bool {
	return u.Record.GetOneOff() && u.Record.Target != registry.Target_GONE
}

// whyOver says why a unit is to be destroyed; empty if it is not. One whose start has failed stays
// until its client has read the reason.
func (oc *Controller) whyOver(u *state.Unit) string {
	hasEnded := func(a *registry.Assignment, o *registry.Observed) bool {
		return o.Active == "inactive" && state.Attained(a, o)
	}
	switch {
	case !isLive(u):
		return ""
	case !oc.leases[unitcalls.OneOffKey(u.Record.Set, u.Name)]:
		return "its client is gone"
	case oc.Machines.HoldsAnywhere(u, hasEnded):
		return "its command has ended"
	}
	for id := range u.Assigned.All() {
		if m := oc.Machines.ByID[id]; m == nil || m.Known.State == placement.Lost {
			return unitcalls.OneOffMachineLost
		}
	}
	return ""
}

// Decide implements [controller.Decider].
func (oc *Controller) Decide(now time.Time) (changes []state.Change) {
	for _, name := range state.SortedKeys(oc.units) {
		u := oc.Records.Unit(name)
		why := oc.whyOver(u)
		if why == "" {
			continue
		}
		next := proto.CloneOf(u.Record)
		next.Generation++
		next.Target, next.Rollout, next.Why, next.ChangedUnixMs = registry.Target_GONE, nil, why, now.UnixMilli()
		c := state.Change{Unit: name, Note: "one-off unit destroyed", Reason: why}
		c.Put(registry.UnitKey(name), next, u.Modified)
		changes = append(changes, c)
	}
	return changes
}
