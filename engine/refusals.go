package engine

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// refusals remembers why machines have refused units, and passes that on to placement.
// A refusal outlasts the unit's stay on the machine, so that it isn't sent back.
type refusals struct {
	*state.State

	byMachine map[unit.Name]map[registry.MachineID]refusal // those that hold for one machine
	// unfit is what systemds of these versions were seen to reject in a unit's
	// file. What one machine said holds for all of the same version.
	unfit map[unit.Name]map[string]refusal
	// absent are the units that machines were seen to lack though others require
	// them, with the revision of the record that said so.
	absent map[unit.Name]map[registry.MachineID]registry.Revision
}

func newRefusals(s *state.State) *refusals {
	return &refusals{
		State:     s,
		byMachine: map[unit.Name]map[registry.MachineID]refusal{},
		unfit:     map[unit.Name]map[string]refusal{},
		absent:    map[unit.Name]map[registry.MachineID]registry.Revision{},
	}
}

// copyFrom takes over what the refusals of another index hold.
func (rf *refusals) copyFrom(other *refusals) {
	for name, by := range other.byMachine {
		rf.byMachine[name] = maps.Clone(by)
	}
	for name, by := range other.unfit {
		rf.unfit[name] = maps.Clone(by)
	}
	for name, on := range other.absent {
		rf.absent[name] = maps.Clone(on)
	}
}

// refusal is what a machine said of a unit; empty once it was taken back.
type refusal struct {
	rule       string
	detail     string
	generation uint64
}

// note remembers why a machine refuses a unit. The refusal is withdrawn by
// an operator's next change of the unit, or by the machine when it carries out
// its assignment. Reports about the unit while it is leaving don't withdraw it.
func (rf *refusals) note(m *state.Machine, u *state.Unit, o state.Observation) {
	a := u.Assigned.At(m.ID)
	rule, detail, _ := registry.CutRefusal(o.Reason)
	switch {
	case o.Reason == registry.ReasonFound:
		if rf.byMachine[u.Name] != nil {
			rf.byMachine[u.Name][m.ID] = refusal{}
		}
	case rule == registry.RuleNameTaken, rule == registry.RuleNoPath, rule == registry.RuleNoData:
		state.SetInner(rf.byMachine, u.Name, m.ID, refusal{rule, detail, o.Generation})
	case rule == registry.RuleUnfit:
		state.SetInner(rf.unfit, u.Name, m.Record.GetFacts()[registry.FactSystemd], refusal{rule, detail, o.Generation})
	case rf.byMachine[u.Name][m.ID].detail != "" && a.Live() &&
		o.Generation >= a.Generation && o.File == a.File:
		rf.byMachine[u.Name][m.ID] = refusal{}
	}
}

// First returns the machine that has refused a unit before it comes to another, and its reason.
// That machine reports it only until it has given the unit up, which a client can miss. So the
// unit's assignments hand it on, for as long as their generation lasts.
func (rf *refusals) First(u *state.Unit, to registry.MachineID, want *registry.Assignment) (machine, reason string) {
	has := u.Assigned.At(to)
	if has.Live() && has.Generation == want.Generation {
		return has.RefusedBy, has.Refusal
	}
	isUntried := len(u.Observed) == 0 && len(rf.byMachine[u.Name]) == 0
	if has.Live() || want.Global || isUntried {
		return "", ""
	}
	for _, id := range u.Machines() {
		o, _ := u.Observed.Get(id)
		_, _, refuses := registry.CutRefusal(o.GetReason())
		if id == to || !refuses || o.Generation != want.Generation {
			continue
		}
		if a := u.Assigned.At(id); a.GetRefusedBy() != "" {
			return a.RefusedBy, a.Refusal
		}
		return string(id), o.Reason
	}
	// A unit that has to end before it moves gets here when the report is gone.
	for _, id := range slices.Sorted(maps.Keys(rf.byMachine[u.Name])) {
		if r := rf.byMachine[u.Name][id]; r.detail != "" {
			return string(id), registry.RefusalReason(r.rule, r.detail)
		}
	}
	return "", ""
}

// sync tells placement which machines refuse a unit. An
// operator's next change of the unit makes the engine try again, as does a new
// unit of that name.
func (rf *refusals) sync(u *state.Unit, before, after placement.Unit) {
	rf.forgetMissing(before)
	rf.retryMissing(after, u.Modified)
	rf.noteMissing(u, after)
	if u.Nothing() {
		delete(rf.unfit, u.Name)
	}
	for id, t := range rf.byMachine[u.Name] {
		if t.detail == "" || u.Record.GetGeneration() > t.generation || u.Nothing() {
			delete(rf.byMachine[u.Name], id)
			t.detail = ""
		}
		refusesDirectory := t.rule == registry.RuleNoData && t.detail != ""
		if refusesDirectory != rf.Cluster.RefusesDirectory(id, u.Name) { // the tied units go only where this one can
			rf.Queue.Mark(rf.Cluster.Tied(u.Name)...)
		}
		rf.Cluster.SetRefused(id, u.Name, t.rule, t.detail)
	}
	if len(rf.byMachine[u.Name]) > 0 && rf.Cluster.CarryIsOver(u.Name) {
		rf.forgetDirectory(u.Name)
	}
	if len(rf.byMachine[u.Name]) == 0 {
		delete(rf.byMachine, u.Name)
	}
}

// forgetDirectory opens the machines that have refused a unit's directory for its next move or failover.
func (rf *refusals) forgetDirectory(name unit.Name) {
	for id, r := range rf.byMachine[name] {
		if r.rule == registry.RuleNoData {
			delete(rf.byMachine[name], id)
			rf.Cluster.SetRefused(id, name, r.rule, "")
		}
	}
	rf.Queue.Mark(rf.Cluster.Tied(name)...)
}

// forgetMachine forgets what a machine refused before it was rebooted.
func (rf *refusals) forgetMachine(id registry.MachineID) {
	rf.Cluster.ClearRefusals(id)
	for name, machines := range rf.absent {
		if _, ok := machines[id]; ok {
			rf.forgetAbsent(id, name)
		}
	}
	for name, machines := range rf.byMachine {
		if _, ok := machines[id]; ok {
			delete(machines, id)
			rf.Queue.Dirty[name] = true
		}
	}
}

// unfitNow returns what each version of systemd rejects in the unit as it is now.
func (rf *refusals) unfitNow(u *state.Unit) map[string]string {
	var now map[string]string
	for version, r := range rf.unfit[u.Name] {
		if u.Record.GetGeneration() > r.generation {
			delete(rf.unfit[u.Name], version)
			continue
		}
		if now == nil {
			now = map[string]string{}
		}
		now[version] = r.detail
	}
	return now
}

// noteMissing remembers which machines haven't got a unit of their own that u
// requires. A required unit that the cluster has is already on its way there.
func (rf *refusals) noteMissing(u *state.Unit, is placement.Unit) {
	if len(is.Requires) == 0 {
		return
	}
	for id, o := range u.Observed.All() {
		if o.Observed == nil { // its record can't be read
			continue
		}
		rule, detail, _ := registry.CutRefusal(o.Reason)
		name := unit.Name(detail)
		requires := func(required unit.Name) bool { return u.Name.Companion(required) == name }
		if rule != registry.RuleMissing || !rf.Machines.IsCurrent(id, o) || o.Modified < u.Modified || rf.Cluster.Has(name) || !slices.ContainsFunc(is.Requires, requires) {
			continue
		}
		state.SetInner(rf.absent, name, id, o.Modified)
		rf.Cluster.SetAbsent(id, name, true)
	}
}

// retryMissing lets machines be tried again for a unit's requirements once an
// operator has changed the unit: they may have them by now.
func (rf *refusals) retryMissing(u placement.Unit, changed registry.Revision) {
	if len(rf.absent) == 0 {
		return
	}
	for _, required := range u.Requires {
		name := u.Name.Companion(required)
		for id, at := range rf.absent[name] {
			if at < changed {
				rf.forgetAbsent(id, name)
				rf.Queue.Mark(rf.Cluster.Wakes(id)...)
			}
		}
	}
}

// forgetMissing forgets which machines lack a unit that nobody requires any more.
func (rf *refusals) forgetMissing(u placement.Unit) {
	if len(rf.absent) == 0 {
		return
	}
	for _, required := range u.Requires {
		name := u.Name.Companion(required)
		if rf.absent[name] == nil || rf.Cluster.AnyRequires(name) {
			continue
		}
		for id := range rf.absent[name] {
			rf.forgetAbsent(id, name)
		}
	}
}

func (rf *refusals) forgetAbsent(id registry.MachineID, name unit.Name) {
	rf.Cluster.SetAbsent(id, name, false)
	if delete(rf.absent[name], id); len(rf.absent[name]) == 0 {
		delete(rf.absent, name)
	}
}
