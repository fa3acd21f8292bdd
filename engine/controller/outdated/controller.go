package outdated

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// Controller tells placement which machines are outdated, and which of their units have a new version.
type Controller struct {
	*state.State
	rollouts Rollouts

	minVersion version.Number
	// hasSeenOne says that a machine has been outdated since this engine started.
	hasSeenOne bool
}

// Rollouts knows the copies whose turn for a new version has not come.
type Rollouts interface {
	Waiting(*state.Unit, registry.MachineID) *registry.Assignment
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, rollouts Rollouts) *Controller {
	return &Controller{State: s, rollouts: rollouts}
}

// Attach implements [controller.Controller].
func (oc *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.MinVersionKey, oc.applyMinVersion)
	h.DescribeMachine.Add(oc.describeMachine)
	h.DescribeMachine.Add(describePrevious)
	h.DescribeUnit.Add(oc.describeUnit)
}

func (oc *Controller) applyMinVersion(string, registry.Event) {
	rec, _ := oc.Records.Get(registry.MinVersionKey) // a missing record is no minimum version
	oc.minVersion = version.ParseMinVersion(rec.Value)
	for id := range oc.Machines.ByID {
		oc.Machines.Unsettled[id] = true
	}
}

func (oc *Controller) describeMachine(m *state.Machine, to *placement.Machine) {
	switch {
	case m.Record == nil: // it can't be read
		to.Outdated = m.Known.Outdated
	case version.IsOutdated(m.Record, oc.minVersion):
		to.Outdated = fmt.Sprintf("has clusterd %v, and gets nothing new until it is upgraded to %v",
			version.OfMachine(m.Record), max(oc.minVersion, version.Previous))
		oc.hasSeenOne = true
	}
}

func (oc *Controller) isOutdated(id registry.MachineID) bool {
	m := oc.Machines.ByID[id]
	return m != nil && m.Known.Outdated != ""
}

// describeUnit tells placement that the unit's present version is due on an outdated machine.
func (oc *Controller) describeUnit(u *state.Unit, to *placement.Unit) {
	if !oc.hasSeenOne || u.Record == nil || to.Overlay {
		return
	}
	to.Renewed = slices.ContainsFunc(to.Running, func(id registry.MachineID) bool {
		return oc.isOutdated(id) && !oc.Files.Alike(u.Observed.At(id).GetFile(), u.Record.File)
	})
	want := &registry.Assignment{File: u.Record.File, Images: registry.Pinned(u.Record), Generation: u.Record.Generation}
	for id, a := range u.Assigned.All() {
		isDue := a.Live() && oc.isOutdated(id) && oc.rollouts.Waiting(u, id) == nil
		if isDue && oc.isOtherVersion(a.Assignment, want) {
			to.Renewed = true
			// Only a unit that is to be started or stopped may lose its machine without getting another.
			to.Updating = to.Updating || a.Target == max(u.Record.Target, registry.Target_LOADED)
		}
	}
}

// isOtherVersion says whether an assignment brings another text or image. Within one generation,
// digests are only those that a machine has found.
func (oc *Controller) isOtherVersion(has, want *registry.Assignment) bool {
	otherImages := has.Generation < want.Generation && !maps.Equal(has.Images, want.Images)
	return otherImages || !oc.Files.Alike(has.File, want.File)
}

// Withholds says that a machine must not get an assignment, because that has a new version. Placement
// alone does not prevent that: it leaves a unit on a machine that doesn't answer, whatever its rules say.
func (oc *Controller) Withholds(u *state.Unit, id registry.MachineID, want *registry.Assignment) bool {
	if !oc.hasSeenOne || !oc.isOutdated(id) || oc.Cluster.IsOverlay(u.Name) {
		return false
	}
	has := u.Assigned.At(id).Assignment
	return has != nil && oc.isOtherVersion(has, want)
}
