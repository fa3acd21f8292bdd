package volumestatus

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Pause says why a dataset with confirm=always takes no writes although it has a primary. Zero: it takes them.
type Pause struct {
	Why, Next string
	// Lasts says that it won't end before a machine returns or a person acts. Other pauses may be
	// over before a request has failed.
	Lasts bool
	// hasOwnProblem says that another problem of the volume describes the cause.
	hasOwnProblem bool
}

// PauseOf goes by the primary's report, not by the standbys' leases: a standby needs no clusterd to confirm.
func (p Confirmations) PauseOf(d status.Dataset) Pause {
	if !d.GetConfirmsAlways() || !p.isServed(d) {
		return Pause{}
	}
	primary := p.Called(registry.MachineID(d.Primary))
	report := p.ReplicaReport(d, d.Primary)
	journal := "journalctl -u clusterd-copies on " + primary
	mayAnswer := func(id string) bool { return p.takesRounds(d, id) }
	switch {
	case p.hasTwoBranches(d):
		_, choice, _ := strings.Cut(d.Waits, "; ")
		return Pause{Why: "the disk of " + primary + " was set back", Next: choice, Lasts: true, hasOwnProblem: true}
	case report.GetStall() != nil:
		return Pause{Why: report.Stall.Describe(primary), Next: journal, hasOwnProblem: true}
	case report.GetSendProblem() != "":
		return Pause{Why: primary + " can't send its snapshots", Next: p.repairSender(d)}
	case len(d.Unjoined) > 0:
		next := cmp.Or(d.JoinWaits, "wait until they are merged")
		return Pause{Why: "the application's volumes are not replicated together yet", Next: next}
	case report.GetPause() == "" && len(d.Confirming.GetStandbys()) > 0:
		return Pause{}
	case len(d.Witnesses) > 0 && !slices.ContainsFunc(d.Witnesses, mayAnswer):
		return p.pauseForWitness(d)
	}
	return p.pauseForStandby(d)
}

// isServed says that the primary's last report describes a dataset in use.
func (p Confirmations) isServed(d status.Dataset) bool {
	hasPrimary := !d.InElection() && (d.RunsOnGrant() || !p.IsLost(registry.MachineID(d.Primary)))
	return d.Started && !d.Removed && hasPrimary
}

// hasTwoBranches says that a person must choose between a primary that was set back and its standby.
func (p Confirmations) hasTwoBranches(d status.Dataset) bool {
	isOpen := d.Phase == registry.DatasetPhase_DATASET_SERVING && d.Waits != "" && !d.Removed
	return isOpen && p.ReplicaReport(d, d.Primary).GetSetBack() != nil
}

func (p Confirmations) isInReach(id string) bool {
	return p.Machine(registry.MachineID(id)).Reachable()
}

func (p Confirmations) takesRounds(d status.Dataset, standby string) bool {
	return p.isInReach(standby) && !slices.Contains(p.ReplicaReport(d, d.Primary).GetFailing(), standby)
}

func (p Confirmations) someCalled(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, p.Called(registry.MachineID(id)))
	}
	return phrase.SomeOf(names)
}

func (p Confirmations) pauseForWitness(d status.Dataset) Pause {
	primary := p.Called(registry.MachineID(d.Primary))
	why := primary + " has rebooted, and only " + p.someCalled(d.Witnesses) + " can show that it still has all confirmed writes"
	isReadable := func(id string) bool { return p.isInReach(id) && p.ReplicaReport(d, id).GetBroken() == "" }
	if i := slices.IndexFunc(d.Witnesses, isReadable); i >= 0 {
		return Pause{Why: why, Next: p.repairStandby(d, d.Witnesses[i])}
	}
	first := p.Called(registry.MachineID(d.Witnesses[0]))
	next := "bring " + first + " back; or, if the disk of " + primary + " was not reverted: clusterctl machine confirm-dead " + first
	if p.isInReach(d.Witnesses[0]) {
		next = "repair the pool on " + first + "; or, if the disk of " + primary + " was not reverted: clusterctl machine drain " + first
	}
	return Pause{Why: why, Next: next, Lasts: true}
}

func (p Confirmations) pauseForStandby(d status.Dataset) Pause {
	working := slices.DeleteFunc(slices.Clone(d.Standbys), func(id string) bool { return !p.takesRounds(d, id) })
	listed := slices.DeleteFunc(slices.Clone(working), d.LacksConfirmed)
	inReach := slices.IndexFunc(d.Standbys, p.isInReach)
	switch {
	case len(listed) > 0:
		return Pause{Why: "the copy on " + p.someCalled(listed) + " is still receiving earlier writes", Next: p.catchUp(d, listed[0])}
	case len(working) > 0:
		return Pause{Why: "the copy on " + p.someCalled(working) + " is not complete yet", Next: p.catchUp(d, working[0])}
	case inReach >= 0:
		id := d.Standbys[inReach]
		return Pause{Why: "its standby on " + p.Called(registry.MachineID(id)) + " takes no data", Next: p.repairStandby(d, id)}
	}
	pause := Pause{Why: "it has no standby", Next: "wait until another machine has a copy"}
	if len(d.Standbys) > 0 {
		pause.Why = "its standby on " + p.someCalled(d.Standbys) + " is out of reach"
	}
	if len(d.Standbys) > 0 || !p.mayGetStandby(d) { // a machine that fits would have replaced them at once
		pause.Next = p.findStandby(d) + p.goAlone(d)
		pause.Lasts = true
	}
	return pause
}

// goAlone ends the advice for a dataset without a standby in reach.
func (p Confirmations) goAlone(d status.Dataset) string {
	lost := d.Standbys
	if len(lost) == 0 { // as after a restore
		lost = slices.DeleteFunc(slices.Clone(d.Dropped), p.isInReach)
	}
	if len(lost) == 0 {
		return "; to take writes on one machine, give its routes confirm=replicated"
	}
	var names []string
	for _, id := range lost {
		names = append(names, p.Called(registry.MachineID(id)))
	}
	return "; to take writes on one machine, make sure that " + phrase.SomeOf(names) + " is off, and run: " +
		"clusterctl machine confirm-dead " + strings.Join(names, " ")
}

// repairStandby is for a standby that fails although its machine counts as alive.
func (p Confirmations) repairStandby(d status.Dataset, id string) string {
	on := p.Called(registry.MachineID(id))
	if p.ReplicaReport(d, id).GetPressure() != "" {
		return "free some space in the pool on " + on
	}
	return "check that " + on + " runs, and that " + p.Called(registry.MachineID(d.Primary)) + " reaches it; see journalctl -u clusterd-copies on " + on
}

// repairSender is for a primary whose rounds fail by its own fault.
func (p Confirmations) repairSender(d status.Dataset) string {
	on := p.Called(registry.MachineID(d.Primary))
	if p.ReplicaReport(d, d.Primary).GetPressure() != "" {
		return "free some space in the pool on " + on
	}
	return "journalctl -u clusterd-copies on " + on
}

func (p Confirmations) pauseProblems(d status.Dataset) []api.CopyProblem {
	pause := p.PauseOf(d)
	if pause.Why == "" || pause.hasOwnProblem {
		return nil
	}
	return []api.CopyProblem{{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitsWithRouted(), Kind: "paused", Bad: true,
		What: "pauses the writes of its routes: " + pause.Why, Next: pause.Next}}
}
