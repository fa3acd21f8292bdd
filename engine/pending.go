package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// refusedMax is how many machines one refusal names in its record. The others
// are counted: a record that names a cluster's machines would be written, and
// sent to all followers, for each unit that waits. Explain names all of them.
const refusedMax = 20

// pendingOf returns why a unit is not where it should be; nil when it is.
func (x *index) pendingOf(u *unitEntry, d placement.Decision) *registry.Pending {
	p := &registry.Pending{Version: registry.RecordVersion, Generation: u.rec.GetGeneration()}
	if u.rec.GetRollout() != nil && x.rollouts.fileNow(u, x.cluster.Unit(u.name)) != unit.Hash(u.rec.File) {
		p.Generation = x.rollouts.before(u).Generation // the result of its new version isn't known yet
	}
	unheard := cmp.Or(x.restore.unheardFor(u), x.restore.staysAsChanged(u, d))
	switch {
	case isOverLimit(d) && !d.Unplaceable: // also a handler, which is not wanted
		p.Text, p.Refusals = d.Refusals[0].Detail, refusalRecords(d.Refusals)
		return p
	case !u.wanted(x.cluster), x.cluster.IsOverlay(u.name):
		return nil
	case len(d.On) == 1 && unheard != "":
		p.Text = unheard
		return p
	case len(d.On) == 1 && x.machines.entry(d.On[0]).braked:
		m := x.machines.entry(d.On[0])
		p.Text = fmt.Sprintf("%s %s, and too many other machines are missing: nothing moves until machines return, or you confirm that they are dead with clusterctl machine confirm-dead",
			m.name(), m.known.Why)
		return p
	case len(d.On) == 1 && x.machines.heldText(u) != "":
		p.Text = x.machines.heldText(u)
		return p
	case len(d.Refusals) > 0 && x.datasets.waits(u.name) != "":
		p.Text = x.datasets.waits(u.name)
		return p
	case len(d.On) == 1 && x.datasets.moving(u.name):
		return nil // it leaves once a standby has caught up
	case x.addresses.takenText(u, d) != "":
		p.Text = x.addresses.takenText(u, d)
		return p
	case len(d.On) > 0 && len(d.Refusals) == 0:
		return nil
	}
	p.Text = x.cluster.Explain(d.Refusals)
	unfit := func(r placement.Refusal) bool {
		return placement.KeepsOld(r.Rule) && slices.Contains(r.Machines, d.On[0]) || r.Rule == placement.RuleData
	}
	if d.Unplaceable {
		p.Text, p.KeepsVersion = registry.PendingKeepsVersion+p.Text, true
	} else if len(d.On) == 1 && !slices.ContainsFunc(d.Refusals, unfit) { // a unit that is unfit there stays as it is
		p.Text, p.Blocker = registry.PendingShouldLeave+x.machines.entry(d.On[0]).name()+registry.PendingBut+p.Text, p.Text
	}
	if len(d.On) > 0 && slices.ContainsFunc(d.Refusals, func(r placement.Refusal) bool { return r.Rule == placement.RuleMachineID }) {
		p.Blocker = cmp.Or(pinned(x.cluster, u.name), p.Blocker)
	}
	p.Refusals = refusalRecords(d.Refusals)
	return p
}

// pinned says which MachineID= keeps a unit on its machine: its own, or that of a unit that it goes with.
func pinned(c *placement.Cluster, name unit.Name) string {
	if pin := c.Unit(name).Options.MachineID; pin != "" {
		return registry.PinnedBlocker(pin)
	}
	for _, other := range c.Group(name) {
		if pin := c.Unit(other).Options.MachineID; pin != "" {
			return registry.PinnedBlocker(pin) + ", for " + string(other)
		}
	}
	return ""
}

func refusalRecords(said []placement.Refusal) []*registry.Refusal {
	var all []*registry.Refusal
	for _, r := range said {
		refusal := &registry.Refusal{Rule: r.Rule, Detail: r.Detail}
		named := r.Machines[:min(len(r.Machines), refusedMax)]
		for _, id := range named {
			refusal.Machines = append(refusal.Machines, string(id))
		}
		refusal.Others = uint32(len(r.Machines) - len(named))
		all = append(all, refusal)
	}
	return all
}
