package operation

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

const (
	// unitsMax is how many units one transaction changes.
	unitsMax = registry.OpsMin / 4
	// stopAgainAfter is the least time between two stops of a unit that something keeps starting.
	stopAgainAfter = 2 * time.Second
)

func (k *planner) record(name string) *registry.Unit {
	return registry.Lookup[registry.Unit](k.p.View, registry.UnitKey(unit.Name(name)))
}

func (k *planner) unit(name string) api.Unit {
	u, _ := unitstatus.Of(k.p).Get(unit.Name(name)) // one that was destroyed is on no machine
	return u
}

func (k *planner) full() bool { return len(k.step.Ops) >= unitsMax }

func (k *planner) setTarget(name string, u *registry.Unit, target registry.Target) {
	u.Target, u.Generation, u.Rollout = target, registry.NextGeneration(u.Generation, clusterOf(k.p)), nil
	u.Who, u.Why, u.ChangedUnixMs = k.Who, volumestatus.OperationTitle(k.p, k.Operation), k.p.Now.UnixMilli()
	k.put(registry.UnitKey(unit.Name(name)), u)
}

// progress says whether a unit's machines have carried out its last change, and whether it runs.
func (k *planner) progress(name string) (carriedOut, running bool) {
	u := k.unit(name)
	carriedOut = true
	for _, s := range u.States {
		if k.reachable(string(s.Machine)) {
			carriedOut = carriedOut && s.Done >= u.Generation
			running = running || slices.Contains([]string{"active", "activating", "deactivating", "reloading"}, s.Active)
		}
	}
	return carriedOut, running
}

// awaitsRestore says that a unit is on machines that are missing its data, and on no other.
func (k *planner) awaitsRestore(name string) bool {
	states := k.unit(name).States
	return len(states) > 0 && !slices.ContainsFunc(states, func(s api.UnitState) bool { return !s.AwaitsRestore() })
}

// AddUnits adds to a record's list the units that it lacks, except those of .volume files.
func AddUnits(list []string, names ...unit.Name) []string {
	for _, name := range names {
		if !slices.Contains(list, string(name)) && !unit.MakesVolume(name) {
			list = append(list, string(name))
		}
	}
	return list
}

// Stops returns the units that an operation would stop if it began now.
func Stops(p *status.Snapshot, o *registry.Operation) []string {
	k := newPlanner(p, o)
	k.stopArrivals()
	return k.Stop
}

// stopArrivals adds the units that are on their way to a primary, as in a drain or a failover. They
// would fail on the locks, and nothing would start them again.
func (k *planner) stopArrivals() {
	for _, part := range k.Parts {
		for _, name := range k.dataset(part).GetUsers() {
			u := k.record(name)
			isToRun := u.GetTarget() == registry.Target_LAUNCHED && !registry.IsFinished(u) && !unit.MakesVolume(unit.Name(name))
			there := registry.Lookup[registry.Assignment](k.p.View, registry.AssignmentKey(registry.MachineID(part.Machine), unit.Name(name)))
			arrives := there.GetTarget() != registry.Target_LAUNCHED || k.lacksData(name)
			if isToRun && arrives && !slices.Contains(k.Stop, name) {
				k.Stop = append(k.Stop, name)
			}
		}
	}
}

// stopUnits returns true once the units have stopped. The mark on a unit's record says that the
// operation owes it a start, so a unit that somebody else has stopped stays stopped. In later
// phases the locks protect the data, and a unit that tries to start holds nothing up.
func (k *planner) stopUnits() bool {
	late := ""
	for _, name := range k.Stop {
		u := k.record(name)
		carriedOut, running := k.progress(name)
		pulledIn := carriedOut && running && u.GetTarget() == registry.Target_LOADED
		switch {
		case k.full():
		case u.GetTarget() == registry.Target_LAUNCHED:
			u.StoppedFor = k.Id
			k.setTarget(name, u, registry.Target_LOADED)
		case k.lacksData(name), k.awaitsRestore(name):
		case pulledIn && k.elapsed.Idle >= stopAgainAfter:
			k.setTarget(name, u, registry.Target_LOADED)
		case running || !carriedOut:
			late = name
		}
	}
	if k.Phase != Stop || late == "" {
		return len(k.step.Ops) == 0
	}
	if k.exceeds(k.elapsed.InPhase) {
		k.fail(api.ExitTimeout, "%s has not stopped in time; see clusterctl status %[1]s", late)
	}
	return false
}

// start launches the units again. The source of a move keeps its copy until they have started.
func (k *planner) start() {
	if k.Kind == RestoreBackup && !k.settleBackups() {
		return
	}
	if !k.Launched {
		// A global unit also starts on the source, whose copy is locked until it is deleted.
		global := slices.ContainsFunc(k.Stop, func(name string) bool { return k.unit(name).Global })
		if global && k.Waits == "" && !k.discardSpares() {
			return
		}
		k.launch()
		return
	}
	starting := slices.ContainsFunc(k.Stop, func(name string) bool {
		carriedOut, _ := k.progress(name)
		return k.Started[name] != 0 && !carriedOut
	})
	if len(k.Spares) > 0 && starting && !k.exceeds(k.elapsed.InPhase) {
		return
	}
	if why := k.Waits; why != "" || k.discardSpares() { // a copy that can't be deleted now is tried again after the end
		k.enter(Ended)
		k.Waits = why
	}
}

func (k *planner) launch() {
	if k.Started == nil {
		k.Started = map[string]uint64{}
	}
	for _, name := range k.Stop {
		u := k.record(name)
		if u.GetStoppedFor() != k.Id {
			continue
		}
		if k.full() {
			return
		}
		u.StoppedFor = ""
		ofRelease := k.BackTo != 0 && k.Switched && u.Set == k.Set && k.release().GetPhase() == registry.ReleasePhase_RELEASE_GOOD
		if u.Target != registry.Target_LOADED || ofRelease {
			k.put(registry.UnitKey(unit.Name(name)), u)
			continue
		}
		k.setTarget(name, u, registry.Target_LAUNCHED)
		k.Started[name] = u.Generation
	}
	if k.Launched = true; len(k.Spares) == 0 {
		k.enter(Ended)
	}
}
