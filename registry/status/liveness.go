package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// LacksOnlyLease reports whether gossip still hears the clusterd of a machine that has lost its lease.
func (p *Snapshot) LacksOnlyLease(m registry.MachineID) bool {
	info := p.Machine(m)
	return !info.IsHeard() && info.gossip.boot != "" && !info.gossip.suspected && p.Record(registry.AwayKey(m)).Key == ""
}

// gossipState is what gossip says of a machine.
type gossipState struct {
	suspected bool
	boot      string
}

func (p *Snapshot) gossipOf(m registry.MachineID) (g gossipState) {
	if p.Health.Suspected != nil {
		g.suspected = p.Health.Suspected(m)
	}
	if p.Health.Boot != nil {
		g.boot = p.Health.Boot(m)
	}
	return g
}

// Liveness is all that the instances of a machine depend on and that can change while the
// machine's records don't: by gossip, with time, or with the states and reports of other machines.
type Liveness struct {
	gossip     gossipState
	state      string
	outOfTouch bool
	granted    string // see machineGrants
}

// Liveness returns a machine's, for [Snapshot.Differs] of a later snapshot.
func (p *Snapshot) Liveness(m registry.MachineID) Liveness {
	info := p.Machine(m)
	return Liveness{info.gossip, info.State, info.State == api.StateSilent && p.OutOfTouch(), p.grantsOf(m).datasets}
}

// Differs reports whether gossip or time have changed a machine's liveness. It reads no record
// of a machine that was alive.
func (p *Snapshot) Differs(m registry.MachineID, was Liveness) bool {
	if was.state == api.StateAlive {
		return p.gossipOf(m) != was.gossip
	}
	return p.Liveness(m) != was
}

// OutOfTouch reports whether most machines are silent. Then they are probably running and
// have not found this registry yet, for example just after a recovery.
func (p *Snapshot) OutOfTouch() bool {
	if p.mostSilent != nil {
		return *p.mostSilent
	}
	living := map[registry.MachineID]bool{} // judging these, too, would take far longer
	for m := range registry.Under[registry.MachineID](p.View, registry.AlivePrefix) {
		living[m] = true
	}
	silent := 0
	all := 0
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if all++; !living[m] && p.Machine(m).State == api.StateSilent {
			silent++
		}
	}
	p.mostSilent = new(2*silent > all)
	return *p.mostSilent
}
