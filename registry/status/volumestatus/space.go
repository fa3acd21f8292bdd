package volumestatus

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// spaceProblems are those of a dataset's limit, of its pools' room, and of data that its copies lack.
func (p Replication) spaceProblems(d status.Dataset) (found []api.CopyProblem) {
	add := func(kind string, bad bool, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(),
			Kind: kind, What: what, Next: next, Bad: bad})
	}
	for _, id := range d.Machines() {
		m := registry.MachineID(id)
		if text := p.ReplicaReport(d, id).GetPressure(); text != "" && p.Machine(m).Reachable() {
			role := "is the largest user of"
			next := "delete data or snapshots, or free some space on that disk; see clusterctl volume snapshots --sizes " + d.Volumes[0]
			if text == space.OtherFiles {
				role = "is in"
				next = "free some space on that disk, or enlarge it; see clusterctl help storage"
			}
			add("room "+id, false, role+" the pool on "+p.Called(m)+", which is short of space: "+text, next)
		}
		isListed := id != d.Primary && d.Unready[id] != "" // as a standby that is not ready
		if p.ReplicaReport(d, id).GetLacksFree() && p.Machine(m).Reachable() && !isListed {
			size := phrase.Size(uint64(p.ReplicaReport(d, id).DataFreeBytes))
			add("room "+id+" reserved", false, "lacks its "+size+" of free space on "+p.Called(m),
				"free some space on that disk, or lower DataFree=")
		}
	}
	if d.InElection() || d.Removed {
		return found
	}
	primary := registry.MachineID(d.Primary)
	report := p.ReplicaReport(d, d.Primary)
	switch {
	case d.DataMaxBytes == 0:
	case report.GetLimitProblem() != "":
		add("limit", true, "is not limited on "+p.Called(primary)+": "+report.LimitProblem, "choose a machine whose pool has quotas: clusterctl volume move "+d.Volumes[0]+" MACHINE")
	case report.GetAtLimit():
		add("limit", true, "is at the limit of "+phrase.Size(uint64(d.DataMaxBytes))+
			", beyond which the writes of "+phrase.FirstOf(d.Writers(), phrase.NamesMax)+" fail",
			"delete files in it, or raise DataMax=")
	}
	if cause, fix, _ := strings.Cut(report.GetFlushProblem(), "; "); cause != "" {
		add("flush", false, "can have an empty file in its copies and backups after a rename without fsync on "+p.Called(primary)+": "+cause,
			"on that machine: "+fix)
	}
	if left := report.GetLeftOut(); len(left) > 0 {
		add("left out", false, "has data that its copies and backups lack: "+strings.Join(left, "; "), "move that data to an ordinary directory with a short path")
	}
	return found
}
