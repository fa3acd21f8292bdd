package volumestatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Confirmations says whether the standbys of a dataset confirm the writes of routes with confirm=, and
// why those writes pause.
type Confirmations struct{ *status.Snapshot }

// ConfirmationsOf returns the [Confirmations] of a snapshot.
func ConfirmationsOf(p *status.Snapshot) Confirmations { return Confirmations{p} }

// StandbyReplaceAfter is how long the engine waits for a lost standby.
const StandbyReplaceAfter = 5 * time.Minute

// Problems says that the answers of confirm= wait for fewer standbys than Copies= asks for, or that
// writes pause.
func (p Confirmations) Problems(d status.Dataset) []api.CopyProblem {
	if len(d.ConfirmsFor) == 0 || d.InElection() || d.Removed {
		return nil
	}
	if paused := p.pauseProblems(d); paused != nil {
		return paused
	}
	copies := 1 + len(slices.DeleteFunc(slices.Clone(d.Standbys), d.LacksConfirmed))
	if d.GoesAlone { // the dead standby stays listed until the next write
		copies = 1
	}
	if copies >= int(d.Copies) || copies == 1 && d.ConfirmsAlways {
		return nil
	}
	found := api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitsWithRouted(), Kind: "fewer confirm",
		What: fmt.Sprintf("has its answers confirmed with only %d of %d copies", copies, d.Copies),
		Next: p.regainStandby(d)}
	if copies == 1 {
		found.Bad = d.LapseUnixMs != 0 || d.GoesAlone
		found.Kind, found.What = "none confirms", "has its answers confirmed without a standby: they would be lost with its machine"
	}
	return []api.CopyProblem{found}
}

// mayGetStandby says that another machine is in reach, and that the engine has not ruled it out.
func (p Confirmations) mayGetStandby(d status.Dataset) bool {
	spare, _ := p.PoolMachines(d.Machines())
	return len(spare) > 0 && d.Waits == ""
}

// regainStandby says what makes answers wait for all copies again.
func (p Confirmations) regainStandby(d status.Dataset) string {
	var lost []string
	for _, id := range d.Standbys {
		switch m := registry.MachineID(id); {
		case !d.LacksConfirmed(id):
		case p.Machine(m).Reachable():
			return p.catchUp(d, id)
		default:
			lost = append(lost, p.Called(m))
		}
	}
	hasLostLast := len(lost) > 0 && len(lost) == len(d.Standbys) // a machine that fits would have replaced it at once
	switch {
	case hasLostLast, !p.mayGetStandby(d):
		return p.findStandby(d)
	case len(lost) == 0:
		return "wait until another machine has a copy"
	}
	return fmt.Sprintf("bring %s back, or wait: after %.0f minutes, another machine that fits gets a copy", phrase.SomeOf(lost), StandbyReplaceAfter.Minutes())
}

// catchUp says what a standby needs that is in reach, and behind.
func (p Confirmations) catchUp(d status.Dataset, standby string) string {
	for _, id := range []string{standby, d.Primary} {
		if p.ReplicaReport(d, id).GetPressure() != "" {
			return "free some space in the pool on " + p.Called(registry.MachineID(id))
		}
	}
	if p.ReplicaReport(d, d.Primary).GetSendProblem() != "" {
		return p.repairSender(d)
	}
	on, own := p.Called(registry.MachineID(standby)), p.ReplicaReport(d, standby)
	if own.GetBroken()+own.GetProblem()+p.ReplicaReport(d, d.Primary).GetStandbyProblems()[standby] != "" {
		return "repair the replication to " + on + "; answers wait for that copy again once it has caught up"
	}
	return "wait until the copy on " + on + " has caught up"
}

// findStandby says what to do when no machine in reach can take a copy.
func (p Confirmations) findStandby(d status.Dataset) string {
	next := "add a machine that has btrfs-progs and fits its units"
	if spare, _ := p.PoolMachines(d.Machines()); len(spare) > 0 && len(d.ConfirmsFor) > 0 {
		next = "make " + phrase.SomeOf(spare) + " fit, as by ending a cordon or freeing a port that its units need, or " + next
	}
	if _, absent := p.PoolMachines([]string{d.Primary}); len(absent) > 0 {
		return "bring " + phrase.SomeOf(absent) + " back, or " + next
	}
	if len(d.ConfirmsFor) > 0 && (d.Copies <= 2 || len(d.Standbys) == 0) { // confirm= needs two
		return next
	}
	return next + ", or lower Copies="
}

// PoolMachines returns the sorted names of the machines that can keep copies, except for some IDs.
func (p Confirmations) PoolMachines(except []string) (inReach, absent []string) {
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		switch m := p.Machine(id); {
		case m.Record.GetFacts()[registry.FactPool] != registry.PoolBtrfs, slices.Contains(except, string(id)):
		case m.Reachable():
			inReach = append(inReach, p.Called(id))
		default:
			absent = append(absent, p.Called(id))
		}
	}
	slices.Sort(inReach)
	slices.Sort(absent)
	return inReach, absent
}

// confirmedAtStake begins the advice for an election in which no machine in reach has all confirmed writes.
func (p Confirmations) confirmedAtStake(d status.Dataset) string {
	hasAll := func(id string) bool {
		return p.Machine(registry.MachineID(id)).Reachable() && (id == d.Primary || !d.LacksConfirmed(id))
	}
	if len(d.ConfirmsFor) == 0 || slices.ContainsFunc(d.Members(), hasAll) {
		return ""
	}
	names := []string{p.Called(registry.MachineID(d.Primary))}
	for _, id := range d.Confirming.GetStandbys() {
		names = append(names, p.Called(registry.MachineID(id)))
	}
	return "confirmed writes may be only on " + phrase.SomeOf(names) + "; "
}
