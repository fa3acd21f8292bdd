package protect

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/protection"
	"github.com/clusterd/clusterd/unit"
)

// Controller tells placement what units need, and what machines ignore.
type Controller struct {
	*state.State
	rollouts Rollouts

	rules    protection.Rules
	deployed feature.Set // Confinement, once any set has had a deployer
	ignored  feature.Set // by any machine so far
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
func (pr *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.ImageTrustKey, func(string, registry.Event) {
		before := pr.rules.Kinds()
		pr.rules = protection.ReadRules(pr.Records)
		pr.markUnits(before | pr.rules.Kinds())
	})
	h.Watch(registry.DeployedPrefix, func(string, registry.Event) {
		pr.deployed = feature.Confinement
		pr.markUnits(pr.deployed)
	})
	h.Watch(registry.MachinesPrefix, func(_ string, e registry.Event) {
		if m := state.ReadEvent[registry.Machine](pr.Records, e); m != nil {
			added := feature.OfMachine(m).Lacks(feature.All) &^ pr.ignored
			pr.ignored |= added
			pr.markUnits(added & pr.atRisk())
		}
	})
	h.DescribeMachine.Add(func(m *state.Machine, to *placement.Machine) { to.Ignores = ignoredBy(m) })
	h.NeedsSync.Add(func(u *state.Unit, is *placement.Unit) bool {
		return pr.needsOf(u, is) != 0 || is.OfHost()&pr.ignored != 0
	})
	h.DescribeUnit.Add(pr.describe)
	pr.Cluster.UseProtections(pr.ofText)
}

// ignoredBy is what a machine ignores, or did when its record could last be read.
func ignoredBy(m *state.Machine) feature.Set {
	switch {
	case m == nil:
		return 0
	case m.Record == nil:
		return m.Known.Ignores
	}
	return feature.OfMachine(m.Record).Lacks(feature.All)
}

// atRisk is what some unit may need, and some machine may ignore.
func (pr *Controller) atRisk() feature.Set { return pr.ignored & (pr.rules.Kinds() | pr.deployed) }

// markUnits has all units judged again if a change concerns a machine. While the first list is
// loading, the units are still to come.
func (pr *Controller) markUnits(changed feature.Set) {
	if !pr.Listed || changed&pr.ignored == 0 {
		return
	}
	for rec := range pr.Records.Range(registry.Prefix(registry.UnitsPrefix)) {
		pr.Queue.Mark(unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)))
	}
}

func (pr *Controller) ofText(name unit.Name, text []byte) feature.Set {
	if pr.atRisk() == 0 {
		return 0
	}
	return pr.rules.OfText(name, text) | protection.OfSet(pr.Records, name)
}

// needsOf judges the file by which a unit is placed. A handler is placed without being wanted.
func (pr *Controller) needsOf(u *state.Unit, is *placement.Unit) feature.Set {
	if u.Record == nil || is.Overlay || pr.atRisk() == 0 {
		return 0
	}
	file := unit.Hash(u.Record.File)
	if is.Wanted {
		file = state.Sources(is.Source).Current()
	}
	return pr.ofText(u.Name, pr.Records.Text(file))
}

func (pr *Controller) describe(u *state.Unit, to *placement.Unit) {
	if u.Record == nil {
		return
	}
	to.Protected = placement.Protected{Needs: pr.needsOf(u, to)}
	needs := to.OfHost() & pr.ignored
	if needs == 0 {
		return
	}
	ignoredOn := func(id registry.MachineID) feature.Set { return ignoredBy(pr.Machines.ByID[id]) & needs }
	to.Protected.Renewed = slices.ContainsFunc(to.Running, func(id registry.MachineID) bool {
		return ignoredOn(id) != 0 && pr.isOtherText(u.Name, ignoredOn(id), u.Observed.At(id).GetFile(), u.Record.File)
	})
	want := &registry.Assignment{File: u.Record.File, Images: registry.Pinned(u.Record), Generation: u.Record.Generation}
	for id, a := range u.Assigned.All() {
		isDue := a.Live() && ignoredOn(id) != 0 && pr.rollouts.Waiting(u, id) == nil
		if isDue && pr.isOtherVersion(u.Name, ignoredOn(id), a.Assignment, want) {
			to.Protected.Renewed = true
			to.Updating = to.Updating || a.Target == max(u.Record.Target, registry.Target_LOADED)
		}
	}
}

// isOtherVersion says whether an assignment brings another text or image. Within one generation,
// digests are only those that a machine has found.
func (pr *Controller) isOtherVersion(name unit.Name, ignored feature.Set, has, want *registry.Assignment) bool {
	otherImages := has.Generation < want.Generation && !maps.Equal(has.Images, want.Images)
	return otherImages || pr.isOtherText(name, ignored, has.File, want.File)
}

// isOtherText says whether a file restarts the unit, or newly asks for a feature that its machine ignores.
func (pr *Controller) isOtherText(name unit.Name, ignored feature.Set, has, want string) bool {
	if has == want {
		return false
	}
	asked := func(file string) feature.Set { return feature.AskedByText(name, pr.Records.Text(unit.Hash(file))) }
	return !pr.Files.Alike(has, want) || ignored&asked(want)&^asked(has) != 0
}

// Withholds says that a machine must not get a new version. Placement leaves a unit on a machine
// that doesn't answer, whatever its rules say.
func (pr *Controller) Withholds(u *state.Unit, id registry.MachineID, want *registry.Assignment) bool {
	if pr.ignored == 0 {
		return false
	}
	has := u.Assigned.At(id)
	is := pr.Cluster.Unit(u.Name)
	ignored := is.OfHost() & ignoredBy(pr.Machines.ByID[id])
	return ignored != 0 && has.Assignment != nil && pr.isOtherVersion(u.Name, ignored, has.Assignment, want)
}
