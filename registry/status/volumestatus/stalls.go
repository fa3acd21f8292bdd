package volumestatus

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
)

// StallOf says why a machine in reach makes no progress with its copy; nil: nothing is known of that.
func (p Replication) StallOf(d status.Dataset, machine string) *registry.Stall {
	if !p.Machine(registry.MachineID(machine)).Reachable() {
		return nil
	}
	return p.ReplicaReport(d, machine).GetStall()
}

// stallProblems names the machines that have stalled.
func (p Replication) stallProblems(d status.Dataset) (found []api.CopyProblem) {
	for _, id := range d.Machines() {
		stall := p.StallOf(d, id)
		on := p.Called(registry.MachineID(id))
		if !p.isStalled(d, id) {
			continue
		}
		problem := api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: "stall " + id}
		problem.What = "has a stalled copy: " + stall.Describe(on)
		problem.Next = "journalctl -u clusterd-copies on " + on
		if stall.Cause == registry.StallCause_STALL_DISK {
			problem.Next = "thaw or repair that disk; see journalctl -k on " + on
		}
		if id == d.Primary {
			problem.What = "has a stalled primary: " + stall.Describe(on)
			problem.Bad = true
		}
		if id == d.Primary && len(d.Standbys) > 0 && !d.InElection() {
			const promote = "; if no standby has taken over after %.0f s, you can give up the writes that it lacks: " +
				"clusterctl volume promote %s"
			problem.Next += fmt.Sprintf(promote, registry.StallMax.Seconds(), d.Volumes[0])
		}
		found = append(found, problem)
	}
	return found
}

// isStalled leaves out a copy service that is down, unless that fails answers. The report's problem says more.
func (p Replication) isStalled(d status.Dataset, machine string) bool {
	stall := p.StallOf(d, machine)
	if stall.GetCause() == registry.StallCause_STALL_SERVICE {
		return machine == d.Primary && len(d.ConfirmsFor) > 0
	}
	return stall != nil
}
