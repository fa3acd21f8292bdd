package status

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// machineGrants is what the standbys of its volumes say about a machine that has no lease.
type machineGrants struct {
	datasets string             // the names of those that run on a grant; empty: none does
	lapsed   map[unit.Name]bool // the users of its other datasets
}

// grantsOf reads nothing about a machine that is heard from.
func (p *Snapshot) grantsOf(m registry.MachineID) machineGrants {
	if p.Machine(m).IsHeard() {
		return machineGrants{}
	}
	if known, ok := p.grants[m]; ok {
		return known
	}
	g := machineGrants{lapsed: map[unit.Name]bool{}}
	for name, rec := range registry.Under[string](p.View, registry.ReplicaOrdersOf(m)) {
		d, err := registry.Decode[registry.Dataset](rec)
		if err != nil || d.Primary != string(m) {
			continue
		}
		if p.isGranted(Dataset{Dataset: d, Name: name}) {
			g.datasets += name + " "
			continue
		}
		for _, user := range d.Users {
			g.lapsed[unit.Name(user)] = true
		}
	}
	if p.grants == nil {
		p.grants = map[registry.MachineID]machineGrants{}
	}
	p.grants[m] = g
	return g
}

// isGranted says that the standbys keep a dataset's primary running. It doesn't wait until the leader
// has recorded that: callers' machines reset their connections to an instance as soon as it is lost.
func (p *Snapshot) isGranted(d Dataset) bool {
	if d.InElection() || p.isKnownOff(d.Primary) {
		return false
	}
	grant := d.PrimaryGrant()
	isDeaf := func(id string) bool {
		return !p.Machine(registry.MachineID(id)).Reachable() || !p.ReplicaReport(d, id).GetHearsPrimary()
	}
	allHear := len(grant.GetGrantors()) > 0 && !slices.ContainsFunc(grant.GetGrantors(), isDeaf)
	return d.RunsOnGrant() || grant.GetOpen() && allHear
}

// isKnownOff says that a machine was removed, shut down or confirmed dead.
func (p *Snapshot) isKnownOff(id string) bool {
	m := registry.MachineID(id)
	away := registry.Lookup[registry.Away](p.View, registry.AwayKey(m))
	return !p.Machine(m).Known || away.GetShutdown() || away.GetConfirmedBy() != ""
}

// IsLost says that a machine is dead, and that none of its units run on a grant.
func (p *Snapshot) IsLost(m registry.MachineID) bool {
	return !p.Machine(m).Lives() && p.grantsOf(m).datasets == ""
}

// RunsOnGrant is [api.UnitState.OnGrant]. The standbys prove that the whole machine runs, so it also
// holds for the unfenced units that the leader leaves there, such as a web server beside its database.
func (p *Snapshot) RunsOnGrant(m registry.MachineID, a *registry.Assignment, observation registry.Record) bool {
	grants := p.grantsOf(m)
	if grants.datasets == "" || a.GetTarget() != registry.Target_LAUNCHED || observation.Key == "" {
		return false
	}
	o, err := registry.Decode[registry.Observed](observation)
	name := unit.Name(strings.TrimPrefix(observation.Key, registry.ObservedOf(m)))
	if err != nil || grants.lapsed[name] {
		return false
	}
	if boot := p.Machine(m).Incarnation; boot != "" && boot != o.Incarnation {
		return false
	}
	isFenced := o.Fenced || p.Files.About(p.View, unit.Hash(a.File), name).fenced
	return o.Granted || !isFenced
}

// OpenGrant returns a volume whose primary may be running on promises that involve a machine, with
// nobody in reach who could end them; empty: there is none. Its primary and standbys may only be cut off.
func (p *Snapshot) OpenGrant(m registry.MachineID) (volume string) {
	isAccountedFor := func(id string) bool { return p.Machine(registry.MachineID(id)).Reachable() || p.isKnownOff(id) }
	for _, rec := range registry.Under[string](p.View, registry.ReplicaOrdersOf(m)) {
		d, err := registry.Decode[registry.Dataset](rec)
		if err != nil || !d.PrimaryGrant().GetOpen() || len(d.Volumes) == 0 {
			continue
		}
		parties := append([]string{d.Primary}, d.Grant.Closers...)
		if slices.Contains(parties, string(m)) && !slices.ContainsFunc(parties, isAccountedFor) {
			return d.Volumes[0]
		}
	}
	return ""
}
