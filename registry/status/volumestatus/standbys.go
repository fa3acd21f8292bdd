package volumestatus

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
)

// memberProblems are those of the machines that have a dataset's copies, one for each.
func (p Replication) memberProblems(d status.Dataset, standbys []api.Standby) (found []api.CopyProblem) {
	add := func(kind string, bad bool, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: kind,
			What: what, Next: next, Bad: bad})
	}
	for _, id := range d.Machines() {
		on := p.Called(registry.MachineID(id))
		if why := p.ReplicaReport(d, id).GetBroken(); why != "" {
			add("pool "+id, id == d.Primary, "can't use the pool on "+on+": "+why, "repair or replace that disk, and reboot "+on+"; see clusterctl help replication")
		}
	}
	found = append(found, p.stallProblems(d)...)
	primary := p.Called(registry.MachineID(d.Primary))
	report := p.ReplicaReport(d, d.Primary)
	if report.GetBroken() != "" { // no standby is to blame
		return found
	}
	if report.GetProblem() != "" {
		add("service", false, "on "+primary+": "+report.Problem, "journalctl -u clusterd-copies on "+primary)
	}
	if d.InElection() || d.Removed || p.isStalled(d, d.Primary) {
		return found
	}
	const list = "clusterctl volume list"
	if why := d.Unready[d.Primary]; why != "" && report.GetDamage() == "" {
		add("stranded", true, "is on "+primary+", which "+why, "it moves as soon as a machine that fits has a copy: "+list)
	}
	isSenderAtFault := report.GetSendProblem() != ""
	if isSenderAtFault && report.Problem == "" {
		add("sender", false, "is not replicated, because "+primary+" can't send its snapshots: "+report.SendProblem,
			ConfirmationsOf(p.Snapshot).repairSender(d))
	}
	for _, s := range standbys {
		id := string(s.Machine)
		on := p.Called(s.Machine)
		switch {
		case p.ReplicaReport(d, id).GetBroken() != "", p.isStalled(d, id):
		case isSenderAtFault && ConfirmationsOf(p.Snapshot).takesRounds(d, id) && p.ReplicaReport(d, id).GetProblem() == "":
		case s.Problem != "":
			add("standby "+id, false, fmt.Sprintf("is not replicated to %s: %s", on, s.Problem), list)
		case s.InSync && s.Unready != "" && s.Unready == report.GetMissingSnapshots()[id]:
			add("standby "+id, false, "has its current data on the standby "+on+", but that machine "+s.Unready,
				"wait: the cluster sends the snapshots again, and replaces the standby if that keeps failing")
		case s.Unready != "":
			add("standby "+id, false, "has a standby that is not ready: "+on+" "+s.Unready, "remove that cause, or wait until a machine that fits has replaced it: "+list)
		case d.ConfirmsAlways && !d.LacksConfirmed(id) && !p.ReplicaReport(d, id).WasSeenInThisBoot():
			add("standby "+id, false, "has a standby that would not take over by itself: "+on+" was not compared with "+primary+" since its reboot",
				"wait for the next round; if this lasts, see journalctl -u clusterd-copies on "+on)
		case !s.InSync:
			add("standby "+id, false, "has no current copy on "+on+": it is catching up, or can't keep up with the writes", list)
		}
	}
	return found
}
