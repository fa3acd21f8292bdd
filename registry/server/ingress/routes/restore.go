package routes

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
)

// assignWait is how long the leader gets for its assignments, after the last machine is given up.
const assignWait = 10 * time.Second

// restore holds the first table back after a restore. A backup has no assignments, so that table
// would take away instances that still run, which the proxies know from their last table.
type restore struct {
	since time.Time // when it was first asked
	over  bool
}

// waits reports whether the leader may still find routed units on the machines. Once it has said
// no, it always does.
func (r *restore) waits(p *status.Snapshot, x *index) bool {
	r.over = r.over || r.isLate(p) || !x.lacksAssignments(p)
	return !r.over
}

// awaitsReports reports whether a table could still lack guards, which a new proxy would not notice.
func (r *restore) awaitsReports(p *status.Snapshot) bool { return !r.isLate(p) && lacksReports(p) }

func (r *restore) isLate(p *status.Snapshot) bool {
	if r.since.IsZero() {
		r.since = p.Now
	}
	return p.Now.Sub(r.since) > p.Health.Timeouts.Grace+assignWait
}

// lacksAssignments reports whether a launched unit of the backup is on no machine, and either the
// leader has not looked at it, or a machine has yet to report.
func (x *index) lacksAssignments(p *status.Snapshot) bool {
	cluster, _ := p.View.Get(registry.ClusterKey)
	if c, _ := registry.Decode[registry.Cluster](cluster); c.GetEpoch() <= 1 {
		return false
	}
	pending := false
	for name, u := range x.units {
		if rec, _ := p.View.Get(registry.UnitKey(name)); u.launched() && len(u.instances) == 0 && rec.Created <= cluster.Modified {
			if _, pending = p.View.Get(registry.PendingKey(name)); !pending {
				return true
			}
		}
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if pending && p.Machine(m).State == api.StateSilent {
			return true
		}
	}
	return false
}
