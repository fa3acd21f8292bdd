package volumestatus

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	snapshots "github.com/clusterd/clusterd/registry/volume/history"
)

// historyProblems are a dataset's kept writes, and what scrubs have found. Damage to a standby's
// present data is a matter of its readiness.
func (p Replication) historyProblems(d status.Dataset) (found []api.CopyProblem) {
	add := func(kind string, bad bool, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: kind, What: what, Next: next, Bad: bad})
	}
	volume := d.Volumes[0]
	for _, id := range d.Machines() {
		r, on := p.ReplicaReport(d, id), p.Called(registry.MachineID(id))
		if id == d.Primary && r.GetDamage() != "" {
			add("damage", true, fmt.Sprintf("is damaged on its primary %s: %s can't be read", on, r.Damage), p.repairOfPrimary(d))
		}
		if names := r.GetDamagedSnapshots(); len(names) > 0 {
			add("damaged snapshots "+id, false, fmt.Sprintf("has damaged snapshots on %s: %s", on, strings.Join(names, ", ")),
				fmt.Sprintf("check that machine's disk; a standby gets them again from the primary; to delete one everywhere: clusterctl volume snapshot %s --delete %s", volume, names[0]))
		}
		if why := r.GetScrubProblem(); why != "" {
			add("scrub "+id, false, fmt.Sprintf("was not scrubbed on %s: %s", on, why), "clusterctl volume scrub "+volume)
		}
		for _, path := range r.GetKept() {
			name := snapshots.KeptName(path)
			add("kept "+id+" "+path, false, fmt.Sprintf("has writes on %s that a failover left behind, in snapshot %s", on, name), saveKept(d.Volumes, name))
		}
	}
	return found
}

// saveKept names an export of each volume, because the snapshot is deleted for all of them at once.
func saveKept(volumes []string, snapshot string) string {
	next := "save what you need: "
	for _, volume := range volumes {
		next += fmt.Sprintf("clusterctl volume export %s %[1]s-%s.tar --snapshot %[2]s; ", volume, snapshot)
	}
	return next + fmt.Sprintf("then: clusterctl volume snapshot %s --delete %s", volumes[0], snapshot)
}

func (p Replication) repairOfPrimary(d status.Dataset) string {
	for _, id := range d.Standbys {
		m, inSync := registry.MachineID(id), slices.Contains(p.ReplicaReport(d, d.Primary).GetInSync(), id)
		if inSync && p.Machine(m).Reachable() && p.ReplicaReport(d, id).GetDamage() == "" {
			return fmt.Sprintf("check that machine's disk, and use the standby's copy: clusterctl volume move %s %s", d.Volumes[0], p.Called(m))
		}
	}
	return "check that machine's disk; replace the file, or restore a snapshot or a backup; then: clusterctl volume scrub " + d.Volumes[0]
}
