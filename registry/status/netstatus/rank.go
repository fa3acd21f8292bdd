package netstatus

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Rank says how fit an instance is for new calls.
type Rank uint8

// The ranks, from worst to best.
const (
	Unfit      Rank = iota
	Departing       // it is to leave its machine, which has not withdrawn it yet; only on overlay networks
	Unready         // a compose service that is starting or unhealthy; under docker, its name leads to it
	Unproven        // a new version that is in doubt; an old one is better, even if its machine is silent
	LastResort      // an instance that may be gone is better than none
	Preferred
)

// Serves reports whether an instance gets calls, given the best rank among those of its name.
func (r Rank) Serves(best Rank) bool { return r != Unfit && r >= best }

// rankCopy is the rank of a ready copy. A destroyed unit serves until its turn to stop, but not beside
// a unit that has taken its name: two databases would each get half of the writes.
func (p Instances) rankCopy(name unit.Name, s api.UnitState) (Rank, string) {
	rank, why := p.rankPlace(name, s)
	if rank != Unfit && p.isUnproven(name, s) {
		return Unproven, cmp.Or(s.WatchReason, "its routes have not passed their probes yet")
	}
	if rank == Preferred &&
		registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetTarget() == registry.Target_GONE {
		return LastResort, "it is destroyed"
	}
	return rank, why
}

func (p Instances) isUnproven(name unit.Name, s api.UnitState) bool {
	return (s.WatchReason != "" || s.Untried) && p.hasRollout(name)
}

// hasRollout says that copies with another version may serve in place of a unit or stand-in.
func (p Instances) hasRollout(name unit.Name) bool {
	name, _ = name.StandsInFor()
	return registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetRollout() != nil
}

// rank is the rank of a ready unit on a machine, and why it isn't Preferred.
func (p Instances) rank(m registry.MachineID) (Rank, string) {
	switch why := p.whyAvoided(m); {
	case why == "":
		return Preferred, ""
	case p.Machine(m).State != api.StateSilent || p.OutOfTouch():
		return LastResort, why
	default:
		return Unfit, why
	}
}

// whyAvoided returns why units elsewhere are preferred to one on this machine.
func (p Instances) whyAvoided(m registry.MachineID) string {
	info := p.Machine(m)
	switch {
	case info.State != api.StateAlive:
		return "its machine is " + info.State
	case p.Drained(m):
		return "its machine is being drained"
	}
	return ""
}

// rankPlace is rank for one unit. Only the units with the volume are known to run on a grant.
func (p Instances) rankPlace(name unit.Name, s api.UnitState) (Rank, string) {
	switch {
	case !s.OnGrant:
		return p.rank(s.Machine)
	case registry.Lookup[registry.Observed](p.View, registry.ObservedKey(s.Machine, name)).GetGranted():
		return Preferred, ""
	}
	return LastResort, p.whyAvoided(s.Machine)
}

// FittestAddresses returns the sorted addresses of those machines that are best for new connections.
func (p Instances) FittestAddresses(machines []registry.MachineID) []string {
	byRank := map[Rank][]string{}
	best := LastResort
	for _, m := range machines {
		if info := p.Machine(m); info.State != api.StateDead {
			rank, _ := p.rank(m)
			byRank[rank] = append(byRank[rank], info.Record.GetAddress())
			best = max(best, rank)
		}
	}
	slices.Sort(byRank[best])
	return byRank[best]
}
