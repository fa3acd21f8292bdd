package registry

import "time"

// The times of a replicated volume's lease. Machines of all releases must agree on them.
const (
	// PromiseLasts is how long a primary may run on a standby's answer, from before it sent the heartbeat.
	PromiseLasts = 6 * time.Second
	// GrantBeyondLease is how much longer than the machine's lease it may run on the registry's answer.
	GrantBeyondLease = time.Second
	// FreezeMargin is how long after their deadline its units are surely frozen or killed.
	FreezeMargin = 2 * time.Second
)

// PrimaryGrant returns the grant of the present primary; nil: it has none.
func (d *Dataset) PrimaryGrant() *StandbyGrant {
	if g := d.GetGrant(); g.GetPrimary() == d.GetPrimary() {
		return g
	}
	return nil
}

// RunsOnGrant says that the primary is out of touch with the registry, and that its standbys keep its
// units running.
func (d *Dataset) RunsOnGrant() bool { return d.PrimaryGrant().GetRunsOn() && !d.InElection() }
