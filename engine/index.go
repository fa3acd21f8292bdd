package engine

import (
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/assign"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// index is the registry as the engine sees it. Events are applied to it and mark what has
// to be decided again; decide does so. It reads no clock.
//
// It keeps the shared state and placement's Cluster up to date, and calls the controllers.
type index struct {
	*state.State
	refusals *refusals

	hooks    controller.Hooks
	phases   phases
	assigner *assign.Assigner
	versions versions
	overlays overlayUnits

	frozen string // why nothing may be decided; empty when all is well
	loaded loadedUnit
	part   int // how many units are decided at once, in tests; 0: see partSize
	limit  limiter
	late   bool // the limit kept units where they are

	// The arguments of hooks. As local variables, they would be allocated for each unit.
	loading state.Unit
	syncing placement.Unit
}

// versions knows by which file a unit is placed while it gets a new one.
type versions interface {
	FileNow(u *state.Unit, before placement.Unit) unit.Hash
	Updating(u *state.Unit, file unit.Hash, changed bool) bool
	UnderWay() int
}

// overlayUnits describes the units of overlay networks, which are not placed by their own files.
type overlayUnits interface {
	IsNetwork(u *state.Unit, before bool) bool
	ToPlacement(u *state.Unit, before placement.Unit) placement.Unit
}

func newIndex(log *slog.Logger, timing Timing, gossip Gossip, overlayRange netip.Prefix) *index {
	s := state.New(log, timing, gossip)
	x := &index{
		State: s, refusals: newRefusals(s),
		frozen: registry.ErrNoCluster.Error(), limit: limiter{perSecond: timing.EvictionsPerSecond},
	}
	x.attach(x.newControllers(overlayRange))
	return x
}

// apply takes one record or its deletion, which the view has already. now is when
// it arrived.
func (x *index) apply(e registry.Event, now time.Time) {
	if e.Deleted {
		delete(x.Records.Unreadable, e.Key)
	}
	prefix, rest, _ := strings.Cut(e.Key, "/")
	switch prefix + "/" {
	case registry.ClusterPrefix:
		if e.Key == registry.ClusterKey {
			x.applyCluster(e)
		} else if id, ok := strings.CutPrefix(e.Key, registry.MembersPrefix); ok && x.Machines.ByID[registry.MachineID(id)] != nil {
			x.Machines.Unsettled[registry.MachineID(id)] = true
		}
	case registry.UnitsPrefix:
		x.Queue.Dirty[unit.Name(rest)] = true
	case registry.PendingPrefix:
		x.Queue.Dirty[unit.Name(rest)] = true
		state.SetMember(x.Records.Pended, unit.Name(rest), !e.Deleted)
	case registry.FilesPrefix:
		x.Files.Apply(unit.Hash(rest), e)
	case registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix:
		x.applyMachine(prefix+"/", rest, e, now)
	case registry.AssignmentsPrefix, registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok {
			x.markReported(m, name)
		}
	}
	x.hooks.Deliver(e)
}

// confirm takes an event that this engine wrote itself. A new assignment is already
// in the placement index, except for its revision, so there is nothing to decide.
// For all other events it returns false, and apply has to take them. It also
// returns false for a unit that ran somewhere without an assignment and may just
// have got one.
func (x *index) confirm(e registry.Event) bool {
	rest, ok := strings.CutPrefix(e.Key, registry.AssignmentsPrefix)
	if !ok || e.Deleted || e.Created != e.Modified {
		return false
	}
	m, name, ok := registry.CutMachineUnit(rest)
	x.hooks.UnitAssigned.Call(name)
	return ok && x.Records.Strays[name] == nil && x.Cluster.SetSince(m, name, e.Created)
}

func (x *index) applyCluster(e registry.Event) {
	now, err := x.Identity.Check(e)
	if err != nil {
		if err.Error() != x.frozen {
			x.Log.Warn("engine paused", "reason", err.Error())
		}
		x.frozen = err.Error()
		return
	}
	if now.Epoch > 1 && now.Epoch != x.Identity.Epoch {
		x.RestoredAt = e.Modified
	}
	x.Identity, x.frozen = now, ""
}
