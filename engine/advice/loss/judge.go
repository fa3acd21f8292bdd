package loss

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// judgement is the state of one call of Judge.
type judgement struct {
	*Facts
	machinecalls.Loss
	c        *placement.Cluster
	lost     []registry.MachineID
	subjects map[cause][]string
	// dispensable has the units that their store can do without, and the name of its quorum.
	dispensable map[unit.Name]string
}

// cause is a reason without its subjects, which take the place of %s.
type cause struct {
	kind machinecalls.LossKind
	text string
}

var (
	fenced      = cause{machinecalls.CauseFenced, "fencing would stop %s on other machines"}
	noMajority  = cause{machinecalls.CauseMajority, "quorum %s would have no majority"}
	onlyCopy    = cause{machinecalls.CauseData, "no other machine has the data of %s"}
	notInSync   = cause{machinecalls.CauseData, "no standby is in sync for %s"}
	notReady    = cause{machinecalls.CauseData, "no standby is ready for %s"}
	noIngress   = cause{machinecalls.CauseIngress, "no other machine serves the %s"}
	pinned      = cause{machinecalls.CausePinned, "MachineID= pins %s"}
	noRoom      = cause{machinecalls.CauseNoPlace, "no other machine has capacity for %s"}
	noProgram   = cause{machinecalls.CauseNoPlace, "no other machine has the program of %s"}
	noFit       = cause{machinecalls.CauseNoPlace, "no other machine fits %s"}
	unconfirmed = cause{machinecalls.CauseConfirmation, "%s would wait for an operator to confirm the loss"}
	noStandby   = cause{machinecalls.CauseNoStandby, "writes to %s would pause, with no machine for a standby"}
	onlyImage   = cause{machinecalls.CauseImage, "no other machine keeps the pushed %s"}
	leftBehind  = cause{machinecalls.CauseDirectory, "units would start elsewhere without the files in %s"}

	worstFirst = []cause{
		fenced, noMajority, onlyCopy, notInSync, noIngress, pinned, noRoom, noProgram, noFit, unconfirmed,
		notReady, noStandby, onlyImage, leftBehind,
	}
)

// Judge says what would follow if machines were lost together. It leaves c as it was. tooMuch and
// done are as in [placement.Cluster.SimulateUnless].
func (f *Facts) Judge(c *placement.Cluster, lost []registry.MachineID, tooMuch func(units int) bool) (_ machinecalls.Loss, done bool) {
	j := judgement{Facts: f, c: c, lost: slices.Compact(slices.Sorted(slices.Values(lost))), subjects: map[cause][]string{}}
	j.judgeControl()
	outcome, done := c.SimulateLoss(j.lost, tooMuch)
	if !done {
		return machinecalls.Loss{}, false
	}
	j.judgeUnits(outcome)
	j.judgeStandbys()
	j.judgePauses()
	if !j.Frozen {
		j.judgeOrder(outcome.Moves)
	}
	if f.ingress.endWith(j.lost) && c.HasRoutes() {
		j.add(noIngress, "ingress")
	}
	for _, i := range f.images {
		if i.keepers.endWith(j.lost) {
			j.add(onlyImage, i.name)
		}
	}
	for _, why := range worstFirst {
		if subjects := slices.Compact(slices.Sorted(slices.Values(j.subjects[why]))); len(subjects) > 0 {
			j.Reasons = append(j.Reasons, machinecalls.LossReason{Kind: why.kind,
				Text: fmt.Sprintf(why.text, phrase.SomeOf(subjects))})
		}
	}
	for _, id := range j.lost {
		j.Machines = append(j.Machines, f.name(id))
	}
	slices.SortFunc(j.Stops, func(a, b machinecalls.LossStop) int {
		return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Machine, b.Machine))
	})
	return j.Loss, true
}

func (j *judgement) add(why cause, subject string) {
	j.subjects[why] = append(j.subjects[why], subject)
}

func (j *judgement) stop(name unit.Name, on registry.MachineID, why string) {
	j.Stops = append(j.Stops, machinecalls.LossStop{Unit: name, MachineName: j.name(on), Why: why})
}

func short(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") }

// judgeControl finds out whether an engine would still move units.
func (j *judgement) judgeControl() {
	freeze := func(kind machinecalls.LossKind, text string) {
		j.Frozen, j.Reasons = true, append(j.Reasons, machinecalls.LossReason{Kind: kind, Text: text})
	}
	left := j.reachable.left(j.lost)
	switch {
	case left == 0:
		freeze(machinecalls.CauseLastMachine, "no machine would be left")
	case j.members > 0 && j.voters.left(j.lost) <= j.members/2:
		freeze(machinecalls.CauseQuorum, "the cluster store would lose its quorum")
		j.Recovery = j.recovery()
		j.judgeFences()
	case j.members == 0 && j.engines.endWith(j.lost):
		freeze(machinecalls.CauseQuorum, "no control machine would be left")
		j.judgeFences()
	case float64(len(j.names)-left) > j.brake*float64(len(j.names)):
		freeze(machinecalls.CauseBrake, "too many machines would be missing for units to move")
	}
}

func (j *judgement) recovery() string {
	for _, id := range j.Candidates {
		hasRegistry := j.voters[id] || membership.KeepsCopy(j.view, id)
		if hasRegistry && !slices.Contains(j.lost, id) {
			return "run clusterd recover on " + j.names[id]
		}
	}
	return "restore a backup with clusterd restore, since no other machine has the cluster store"
}

// judgeFences adds the units that the remaining machines stop when they can't renew their leases.
func (j *judgement) judgeFences() {
	type place struct {
		name unit.Name
		on   registry.MachineID
	}
	stopped := map[place]bool{}
	for _, name := range j.c.Fenced() {
		u := j.c.Unit(name)
		for _, id := range j.c.PlacedOn(name) {
			isFenced := u.Options.Fencing == unit.FencingLease || registry.Lookup[registry.Assignment](j.view, registry.AssignmentKey(id, name)).GetFenced()
			remains := j.reachable[id] && !slices.Contains(j.lost, id)
			stops := isFenced && remains && !j.keepsGrant(name, id)
			if stops && j.runs(u) {
				j.add(fenced, short(name))
				j.stop(name, id, "its machine fences it when the cluster store does not answer")
				stopped[place{name, id}] = true
			}
		}
	}
	for i := 0; i < len(j.Stops); i++ { // systemd passes a stop on
		first := j.Stops[i]
		for _, name := range j.c.Requiring(first.Unit) {
			p := place{name, first.Machine}
			runsThere := j.c.IsOn(p.on, name) && j.runs(j.c.Unit(name))
			if runsThere && name.Type() == "service" && !stopped[p] {
				stopped[p] = true
				j.stop(name, p.on, "it requires "+string(first.Unit))
			}
		}
	}
}

// runs says that a unit is to go on running for its own sake.
func (j *judgement) runs(u placement.Unit) bool {
	if !u.Launched || u.Stopped || unit.MakesVolume(u.Name) {
		return false
	}
	return !registry.Lookup[registry.Unit](j.view, registry.UnitKey(u.Name)).GetOneOff()
}

func (j *judgement) judgeUnits(o placement.Outcome) {
	moved, refusals := map[unit.Name]bool{}, map[unit.Name][]placement.Refusal{}
	for _, p := range o.Pending {
		refusals[p.Unit] = p.Refusals
	}
	for _, m := range o.Moves {
		moved[m.Unit] = len(m.To) > 0
		for _, d := range m.DataLeft {
			j.add(leftBehind, d.Path)
		}
		isOusted := len(m.To) == 0 && !slices.Contains(j.lost, m.From[0])
		if isOusted && !j.Frozen {
			j.judgeStranded(j.c.Unit(m.Unit), m.From[0], refusals[m.Unit])
		}
	}
	j.judgeQuorums(moved)
	for _, id := range j.lost {
		for name := range j.c.Units(id) {
			if moved[name] && !j.Frozen {
				continue
			}
			switch u := j.c.Unit(name); {
			case !u.Wanted, u.Options.Global && j.c.RunsBeyond(name, j.lost):
			case j.c.Places(name)[id].Leaving:
			case !moved[name]:
				j.judgeStranded(u, id, refusals[name])
			case j.runs(u):
				j.stop(name, id, j.Reasons[0].Text) // why nothing moves
			}
		}
	}
}

// judgeOrder adds the units that would wait for one that stops, by After=. A simulation takes for
// granted that all become active.
func (j *judgement) judgeOrder(moves []placement.Move) {
	if len(j.Stops) == 0 {
		return
	}
	waiting, added := map[unit.Name][]placement.Move{}, map[unit.Name]bool{}
	for _, m := range moves {
		if u := j.c.Unit(m.Unit); len(m.From) > 0 && len(m.To) > 0 && j.runs(u) {
			for _, first := range u.Options.After {
				waiting[unit.Name(first)] = append(waiting[unit.Name(first)], m)
			}
		}
	}
	for i := 0; i < len(j.Stops); i++ {
		for _, m := range waiting[j.Stops[i].Unit] {
			if j.dispensable[j.Stops[i].Unit] != "" { // whose own stop is no reason
				j.add(noFit, short(m.Unit))
			}
			if !added[m.Unit] {
				added[m.Unit] = true
				j.stop(m.Unit, m.From[0], "it comes after "+string(j.Stops[i].Unit))
			}
		}
	}
}

// judgeStranded adds a unit that no other machine would run.
func (j *judgement) judgeStranded(u placement.Unit, on registry.MachineID, refusals []placement.Refusal) {
	has := func(rules ...string) bool {
		return slices.ContainsFunc(refusals, func(r placement.Refusal) bool { return slices.Contains(rules, r.Rule) })
	}
	why, subject, isSpare := noFit, short(u.Name), false
	switch volume, replicated := j.c.OnlyOn(u.Name, j.lost); {
	case replicated && len(j.datasets[volume].GetStandbys()) > 0:
		why, subject = notInSync, volume
	case unit.IsDirectory(volume) || implicit.IsOf(volume, string(u.Name)):
		why = onlyCopy
	case volume != "":
		why, subject = onlyCopy, volume
	case u.Options.MachineID != "":
		why = pinned
	case len(refusals) == 0 && !u.Options.Global:
		why = unconfirmed
	case has(placement.RuleConflicts, placement.RulePorts): // replicas that are meant to have a machine each
		isSpare = !has(placement.RuleData) && j.c.RunsBeyond(u.Name, append(slices.Clip(j.lost), on))
	case has(placement.RuleResources):
		why = noRoom
	case isOnlyRule(refusals, placement.RuleProgram):
		why = noProgram
	}
	runs, text := j.runs(u), fmt.Sprintf(why.text, subject)
	if quorum := j.dispensable[u.Name]; quorum != "" {
		text += ", but quorum " + quorum + " would keep its majority"
	} else if isSpare {
		text += ", but other instances would go on"
	} else if runs || why.kind == machinecalls.CauseData {
		j.add(why, subject)
	}
	if runs {
		j.stop(u.Name, on, text)
	}
}

// isOnlyRule says whether one rule refuses all machines that are ready.
func isOnlyRule(refusals []placement.Refusal, rule string) bool {
	is := func(r placement.Refusal) bool { return r.Rule == rule }
	isOther := func(r placement.Refusal) bool { return r.Rule != rule && r.Rule != placement.RuleState }
	return slices.ContainsFunc(refusals, is) && !slices.ContainsFunc(refusals, isOther)
}

// Shared returns the replicas that share a machine. With one machine, that is no news.
func (f *Facts) Shared(c *placement.Cluster, id registry.MachineID) (all []machinecalls.Shared) {
	if len(f.Candidates) < 2 {
		return nil
	}
	for _, crowd := range c.Crowds(id) {
		all = append(all, machinecalls.Shared{Template: crowd.Template, MachineName: f.name(id), Here: crowd.Here, Total: crowd.Total, Separable: crowd.Separable, Tied: crowd.Tied})
	}
	return all
}
