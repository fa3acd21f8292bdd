package replica

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// grants keeps the lease that standbys give the primary, and says when the primary has surely stopped.
type grants struct{ *decider }

func (k *decider) grants() grants { return grants{k} }

// noteGrant follows what the machines report of the primary's second lease.
func (k grants) noteGrant() {
	if m := k.Cluster.Machine(k.d.Deposed); m.Ready || m.Removed {
		k.d.Deposed = ""
		k.d.DeposedUnits = nil
	}
	g := k.d.PrimaryGrant()
	if g == nil {
		return
	}
	// A stored record can have a closed grant of an earlier term. Its primary asks those grantors again.
	if g.Term.Compare(k.d.Term) != 0 && len(g.Grantors) > 0 {
		g.Open = true
	}
	if k.d.InElection() {
		g.Open = g.Open && !slices.ContainsFunc(g.Closers, k.hasClosed)
		return
	}
	if r := k.current(k.d.Primary); r != nil && r.GrantNumber == g.Number {
		g.Closers = slices.Clone(g.Grantors)
		g.Open = len(g.Grantors) > 0
		g.Short = g.Open
	}
}

// hasClosed says that a grantor renews no lease of a former term, and that its last promise is over.
func (k grants) hasClosed(id string) bool {
	r := k.current(id)
	return r != nil && !r.Promised
}

// keepGrant has the primary ask those standbys for promises that can make them.
func (k grants) keepGrant() {
	if k.d.Grant != nil && k.d.Grant.Primary != k.d.Primary {
		k.d.Grant = &registry.StandbyGrant{Primary: k.d.Primary, Number: k.d.Grant.Number + 1}
	}
	if !k.d.InElection() {
		k.chooseGrantors()
	}
	if g := k.d.Grant; g != nil {
		primary := k.Cluster.Machine(k.d.Primary)
		isMissed := primary.Lost || !primary.Ready && !primary.Unattended
		g.Term = k.d.Term
		g.RunsOn = isMissed && !k.d.InElection() && k.allHearPrimary()
	}
}

func (k grants) chooseGrantors() {
	grantors := k.d.Grant.GetGrantors()
	if k.Cluster.Machine(k.d.Primary).Ready { // another would not learn of a change
		grantors = k.fitGrantors()
	}
	if k.d.Grant == nil && len(grantors) == 0 {
		return
	}
	if k.d.Grant == nil {
		k.d.Grant = &registry.StandbyGrant{Primary: k.d.Primary}
	}
	g := k.d.Grant
	if !slices.Equal(grantors, g.Grantors) {
		g.Number = g.Number + 1
		g.Grantors = grantors
	}
	switch {
	case len(grantors) == 0:
		g.Short = false
	case !g.Open:
		g.Open = true
		g.Closers = slices.Clone(grantors)
	default: // until the primary reports, it may follow any of the lists since its last report
		g.Closers = slices.DeleteFunc(g.Closers, func(id string) bool { return !slices.Contains(grantors, id) })
	}
}

func (k grants) fitGrantors() []string {
	wanted := k.Wanted && !k.Manual && !k.d.Removed
	if !wanted || k.Reports[k.d.Primary] == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(k.d.Standbys), func(id string) bool {
		return k.Cluster.Machine(id).Lost || k.isBroken(id) || k.Reports[id] == nil
	})
}

// allHearPrimary says that the primary's units run on its standbys' promises, if they need to.
func (k grants) allHearPrimary() bool {
	grantors := k.d.PrimaryGrant().GetGrantors()
	isDeaf := func(id string) bool { return !k.machine(id).Ready || !k.current(id).GetHearsPrimary() }
	return len(grantors) > 0 && !slices.ContainsFunc(grantors, isDeaf) && !k.Cluster.Machine(k.d.Primary).Confirmed
}

// hasLapsed says that the registry's lease no longer lets the primary's units run.
func (k grants) hasLapsed() bool {
	primary := k.machine(k.d.Primary)
	if primary.Fenced || !primary.Lost || !k.hasShortDeadline() {
		return primary.Fenced
	}
	k.decideAgainIn(primary.GrantedFor)
	return primary.GrantedFor <= 0
}

func (k grants) hasShortDeadline() bool {
	return k.d.PrimaryGrant().GetShort() && len(k.Granted) > 0
}

// isToReplace says that a lost primary is to give way.
func (k grants) isToReplace() bool {
	runsOn := k.allHearPrimary() && !k.PartlyStopped
	isDue := k.d.AcceptLoss || k.Wanted && !runsOn
	return isDue && len(k.d.Standbys) > 0 && k.hasLapsed()
}

// grantObstacle says why the primary may still run on promises; empty: it can't.
func (k grants) grantObstacle() string {
	g := k.d.PrimaryGrant()
	primary := k.Cluster.Machine(k.d.Primary)
	if !g.GetOpen() || primary.Ready { // the units of one that is ready are stopped by their assignments
		return ""
	}
	for _, id := range g.Closers {
		mayBind := !primary.Confirmed || k.current(id).GetPromised() // a recent heartbeat outweighs an operator's word
		if k.machine(id).Ready && mayBind {
			return k.machine(id).Name + " waits until its last promise to " + primary.Name + " has ended"
		}
	}
	isOff := func(id string) bool {
		m := k.Cluster.Machine(id)
		return m.Confirmed || m.Removed
	}
	if isOff(k.d.Primary) || slices.ContainsFunc(g.Closers, isOff) {
		return ""
	}
	return primary.Name + " may still run it together with a standby that is out of reach; once " + primary.Name + " is off, confirm it: clusterctl machine confirm-dead " + primary.Name
}

// recoveryObstacle is grantObstacle for a restored record, whose grant may be out of date: any
// member may be the primary, and any other its grantor.
func (k grants) recoveryObstacle() string {
	var unreached []string
	promiser := ""
	absent := ""
	for _, id := range k.d.Members() {
		switch m := k.Cluster.Machine(id); {
		case m.Ready && k.current(id).GetPromised():
			promiser = m.Name
		case m.Ready:
		case m.Removed, m.Confirmed:
			absent = cmp.Or(absent, m.Name)
		default:
			unreached = append(unreached, m.Name)
			absent = m.Name
		}
	}
	switch {
	case len(unreached) > 1:
		return "the cluster store was restored, and " + unreached[0] + " may be writing together with " + unreached[1] +
			"; once it is off, confirm it: clusterctl machine confirm-dead " + unreached[0]
	case absent != "" && promiser != "":
		return promiser + " waits until its last promise to " + absent + " has ended"
	}
	return ""
}

// depose lets the units of a lost primary start elsewhere before the machine's own fence has acted.
func (k grants) depose() {
	if k.Cluster.Machine(k.d.Primary).Lost && k.hasShortDeadline() && k.hasLapsed() {
		k.d.Deposed = k.d.Primary
		k.d.DeposedUnits = k.Granted
	}
}
