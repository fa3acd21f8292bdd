package assign

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// RefusedMax is how many machines one refusal names in its record. The others
// are counted: a record that names a cluster's machines would be written, and
// sent to all followers, for each unit that waits. Explain names all of them.
const RefusedMax = 20

// pendingOf returns why a unit is not where it should be; nil when it is.
func (as *Assigner) pendingOf(u *state.Unit, d placement.Decision) *registry.Pending {
	p := &registry.Pending{Version: registry.RecordVersion, Generation: as.Rollouts.GenerationNow(u)}
	unheard := cmp.Or(as.Restore.UnheardFor(u), as.Restore.StaysAsChanged(u, d))
	switch {
	case isOverLimit(d) && !d.Unplaceable: // also a handler, which is not wanted
		p.Text, p.Refusals = d.Refusals[0].Detail, refusalRecords(d.Refusals)
		return p
	case len(d.Refusals) > 0 && d.Refusals[0].Rule == placement.RuleOutdated && as.Handlers.IsFollower(u):
		p.Text, p.Refusals = as.Cluster.Explain(d.Refusals), refusalRecords(d.Refusals)
		return p
	case len(d.Refusals) == 0 && as.Rollouts.Stalled(u.Name) != "":
		p.Text = as.Rollouts.Stalled(u.Name)
		return p
	case !u.Wanted(as.Cluster), as.Cluster.IsOverlay(u.Name):
		return nil
	case len(d.On) == 1 && unheard != "":
		p.Text = unheard
		return p
	case len(d.On) == 1 && as.Machines.Entry(d.On[0]).Braked:
		m := as.Machines.Entry(d.On[0])
		p.Text = fmt.Sprintf("%s %s, and too many other machines are missing: nothing moves until machines return, or you confirm that they are dead with clusterctl machine confirm-dead",
			m.Name(), m.Known.Why)
		return p
	case len(d.On) == 1 && as.Volumes.RunsOnGrant(u.Name):
		return nil
	case len(d.On) == 1 && as.heldText(u) != "":
		p.Text = as.heldText(u)
		return p
	case len(d.Refusals) > 0 && as.Volumes.Waits(u.Name) != "":
		p.Text = as.Volumes.Waits(u.Name)
		if wait := as.Cluster.QuorumWait(u.Name); wait != nil && !wait.Lasting { // so that a drain goes on waiting
			p.Refusals = []*registry.Refusal{{Rule: placement.RuleMinAvailable, Detail: wait.Text}}
		}
		return p
	case len(d.On) == 1 && as.Volumes.Moving(u.Name):
		return nil // it leaves once a standby has caught up
	case as.Addresses.TakenText(u, d) != "":
		p.Text = as.Addresses.TakenText(u, d)
		return p
	case len(d.On) > 0 && len(d.Refusals) == 0:
		return nil
	}
	p.Text = as.Cluster.Explain(d.Refusals)
	unfit := func(r placement.Refusal) bool {
		return placement.KeepsOld(r.Rule) && slices.Contains(r.Machines, d.On[0]) || r.Rule == placement.RuleData
	}
	if d.Unplaceable {
		p.KeepsVersion = true
		p.Text = "it goes on with its previous version: " + p.Text
	} else if len(d.On) == 1 && !slices.ContainsFunc(d.Refusals, unfit) { // a unit that is unfit there stays as it is
		p.Blocker = p.Text
		p.Text = "it should leave " + as.Machines.Entry(d.On[0]).Name() + ", but " + p.Text
	}
	if len(d.On) > 0 && slices.ContainsFunc(d.Refusals, func(r placement.Refusal) bool { return r.Rule == placement.RuleMachineID }) {
		p.Blocker = cmp.Or(pinned(as.Cluster, u.Name), p.Blocker)
	}
	p.Refusals = refusalRecords(d.Refusals)
	return p
}

// pinned says which MachineID= keeps a unit on its machine: its own, or that of a unit that it goes with.
func pinned(c *placement.Cluster, name unit.Name) string {
	if pin := c.Unit(name).Options.MachineID; pin != "" {
		return pinnedBlocker(pin)
	}
	for _, other := range c.Group(name) {
		if pin := c.Unit(other).Options.MachineID; pin != "" {
			return pinnedBlocker(pin) + ", for " + string(other)
		}
	}
	return ""
}

func refusalRecords(said []placement.Refusal) []*registry.Refusal {
	var all []*registry.Refusal
	for _, r := range said {
		refusal := &registry.Refusal{Rule: r.Rule, Detail: r.Detail}
		named := r.Machines[:min(len(r.Machines), RefusedMax)]
		for _, id := range named {
			refusal.Machines = append(refusal.Machines, string(id))
		}
		refusal.Others = uint32(len(r.Machines) - len(named))
		all = append(all, refusal)
	}
	return all
}

// isOverLimit says that a set's limit keeps a unit off some or all machines.
func isOverLimit(d placement.Decision) bool {
	return len(d.Refusals) > 0 && d.Refusals[0].Rule == placement.RuleSetLimit
}

// heldText says why a unit stays on a machine that is lost; empty when it doesn't.
func (as *Assigner) heldText(u *state.Unit) string {
	m, held := as.Cluster.AwaitsEnd(u.Name)
	if !held {
		return ""
	}
	name := as.Machines.Entry(m.ID).Name()
	confirm := "once that machine is off, confirm it: clusterctl machine confirm-dead " + name
	kind := as.Cluster.FencingOf(u.Name)
	switch {
	case len(m.RunsOn) > 0 && as.Volumes.Waits(u.Name) != "":
		return as.Volumes.Waits(u.Name)
	case kind != as.Cluster.Unit(u.Name).Options.Fencing:
		return fmt.Sprintf("%s %s, and may still write to the unit's network file system; %s", name, m.Why, confirm)
	case kind == unit.FencingManual:
		return fmt.Sprintf("%s %s, and may still run it; %s", name, m.Why, confirm)
	case kind == unit.FencingNone:
		return fmt.Sprintf("%s %s, and may still run a unit that must be on the same machine", name, m.Why)
	case !m.Fences:
		return fmt.Sprintf("%s %s, and has not promised to stop the unit by itself; %s", name, m.Why, confirm)
	}
	return fmt.Sprintf("%s %s; it starts elsewhere as soon as it is certain to have stopped there", name, m.Why)
}

// pinnedBlocker is the Blocker of a unit that MachineID= keeps on its machine.
func pinnedBlocker(pin string) string { return "it is pinned by MachineID=" + pin }
