package engine

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/unit"
)

func (x *index) applyMachine(prefix, rest string, e registry.Event, now time.Time) {
	id, which := rest, ""
	if prefix == registry.SettingsPrefix {
		first, name, ok := registry.CutMachineUnit(rest)
		if !ok {
			return
		}
		id, which = string(first), string(name)
	}
	m := x.Machines.Entry(registry.MachineID(id))
	x.Machines.Unsettled[m.ID] = true
	switch {
	case prefix == registry.MachinesPrefix:
		m.Modified = state.Modified(e)
		if m.Record = state.ReadEvent[registry.Machine](x.Records, e); m.Record != nil {
			m.Promise, _ = registry.FencingOf(m.Record)
		}
	case prefix == registry.AlivePrefix:
		m.Living = !e.Deleted
		m.Missing = now
		m.Alive = state.ReadEvent[registry.Alive](x.Records, e)
	case which == "away":
		m.Away, m.Left = state.ReadEvent[registry.Away](x.Records, e), time.Time{}
		if x.Listed {
			m.Left = now
		}
	case which == "operator":
		m.Settings, m.Set = state.ReadEvent[registry.Settings](x.Records, e), state.Modified(e)
		m.Unreadable = m.Settings == nil && !e.Deleted
	}
	for _, note := range x.hooks.MachineEvent.All {
		note(m, e, now)
	}
}

// judgeMachines updates the placement index with each machine's fate at this
// moment, and marks the units that this concerns.
func (x *index) judgeMachines(now time.Time) {
	if len(x.Machines.Unsettled) == 0 {
		return
	}
	x.Machines.JudgeBrake(now)
	for _, id := range slices.Sorted(maps.Keys(x.Machines.Unsettled)) {
		m := x.Machines.ByID[id]
		x.judgeMachine(m, now)
		state.SetMember(x.Machines.Unsettled, id, m.Known.ID != "" && !m.Living)
	}
	x.hooks.MachinesJudged.Call()
}

func (x *index) judgeMachine(m *state.Machine, now time.Time) {
	if !m.Registered() {
		x.assumeJustRemoved(m)
		if !x.outlives(m, now) {
			x.dropMachine(m)
		}
		return
	}
	f := x.Timing.Judge(m, x.Machines.Gossip, now)
	braked := x.Machines.Braked && f.State == placement.Lost && m.Away.GetConfirmedBy() == ""
	if braked {
		f.State = placement.Held
	}
	to := placement.Machine{
		ID: m.ID, Hostname: m.Name(), State: f.State, Why: f.Why,
		Metadata: registry.Selectable(m.Record, m.Settings),
		Cordoned: m.Settings.GetCordon(), Drained: m.Drained(), Passing: m.Reboot.Awaits(),
		Systemd: m.Record.GetFacts()[registry.FactSystemd],
		Memory:  m.Record.GetMemoryBytes(), CPU: 1000 * uint64(m.Record.GetCpus()), Tasks: m.Record.GetTasksMax(),
	}
	to.Sure, _ = state.FencedUpTo(m, now)
	to.Addresses = ownAddresses(m.Record.GetAddresses())
	to.NoCarrier = ownAddresses(strings.Fields(m.Record.GetFacts()[registry.FactNoCarrier]))
	to.Links, to.Avoids = provider.LinksOf(m.Record), provider.Avoided(m.Record)
	to.ProxyDown = m.Record.GetFacts()[registry.FactProxyDown] != ""
	to.Fences = m.Promise.Within > 0
	if m.Record == nil || m.Unreadable {
		to.Addresses = m.Known.Addresses
		to.Links = m.Known.Links
		to.Metadata, to.Memory, to.CPU, to.Tasks = m.Known.Metadata, m.Known.Memory, m.Known.CPU, m.Known.Tasks
	}
	_, control := x.Records.Get(registry.MemberKey(m.ID))
	to.Metadata = registry.WithControl(to.Metadata, control)
	if m.Living && m.Record != nil && m.Unreadable {
		to.Help = "have the settings of " + m.Name() + " written again: clusterctl machine restore " + m.Name()
	}
	for _, describe := range x.hooks.DescribeMachine.All {
		describe(m, &to)
	}
	booted := m.Living && m.Alive.GetIncarnation() != m.Boot
	if booted {
		if m.Boot != "" {
			x.refusals.forgetMachine(m.ID)
		}
		m.Boot = m.Alive.GetIncarnation()
	}
	if m.Known.ID == m.ID && sameMachine(m.Known, to) && braked == m.Braked && !booted {
		return
	}
	if m.Known.State != to.State || m.Known.Why != to.Why {
		state, condition := f.Describe()
		x.Log.Info("machine judged", "machine", m.ID, "hostname", m.Name(), "state", state, "braked", braked, registry.ConditionKey, condition, registry.EventKey, registry.EventMachine)
	}
	m.Known, m.Braked, m.Removed = to, braked, false
	x.Cluster.SetMachine(to)
	mayLoseUnits := to.State != placement.Ready || to.Drained || to.Outdated != ""
	if x.Listed || mayLoseUnits { // else see load
		x.markMachine(m)
	}
}

func sameMachine(a, b placement.Machine) bool {
	return a.Hostname == b.Hostname && a.State == b.State && a.Why == b.Why && a.Cordoned == b.Cordoned &&
		a.Ingress == b.Ingress && a.ProxyPorts == b.ProxyPorts && slices.Equal(a.Addresses, b.Addresses) &&
		a.CarriesLittle == b.CarriesLittle &&
		a.Outdated == b.Outdated && slices.Equal(a.RunsOn, b.RunsOn) && slices.Equal(a.Ended, b.Ended) &&
		maps.Equal(a.Links, b.Links) && slices.Equal(a.Avoids, b.Avoids) &&
		a.ProxyDown == b.ProxyDown && a.ServesWorse == b.ServesWorse && slices.Equal(a.NoCarrier, b.NoCarrier) &&
		a.Drained == b.Drained && a.Passing == b.Passing && a.Sure == b.Sure && a.Fences == b.Fences &&
		a.Systemd == b.Systemd && a.Memory == b.Memory && a.CPU == b.CPU && a.Tasks == b.Tasks &&
		maps.Equal(a.Metadata, b.Metadata)
}

func (x *index) dropMachine(m *state.Machine) {
	if m.Known.ID != "" {
		x.Log.Info("machine removed", "machine", m.ID, "hostname", m.Known.Hostname, "state", "was removed", registry.EventKey, registry.EventMachine)
	}
	m.Known, m.Removed = placement.Machine{}, false
	m.Boot = ""
	x.Cluster.DropMachine(m.ID)
	x.markMachine(m)
	if x.Machines.IsUnused(m) {
		delete(x.Machines.ByID, m.ID)
	}
}

// markMachine marks the units that a machine's change concerns.
func (x *index) markMachine(m *state.Machine) {
	x.Queue.MarkAll(x.Cluster.Units(m.ID))
	maps.Copy(x.Queue.Dirty, m.Strays)
	maps.Copy(x.Queue.Dirty, x.Queue.Globals)
	x.Queue.Mark(x.Cluster.Wakes(m.ID)...)
	x.hooks.MachineChanged.Call()
	if len(x.Queue.Unplaced) <= refreshMax {
		maps.Copy(x.Queue.Dirty, x.Queue.Unplaced)
	}
}

// refreshMax is how many units may wait for their reasons to be updated
// whenever a machine changes. When more wait, only those that the change helps
// are decided again: a write for each of the others would be too many.
const refreshMax = 1000

// assumeJustRemoved is for a machine that was removed before this engine began, and still has
// assignments: the last leader may have been waiting for its fence.
func (x *index) assumeJustRemoved(m *state.Machine) {
	if x.Listed || x.Machines.IsUnused(m) {
		return
	}
	mark, removed := x.Records.Get(registry.RemovedKey(m.ID))
	if !removed {
		return
	}
	m.Promise.Within = x.fenceTimeOf(state.Read[registry.Removed](x.Records, mark))
	m.Known = placement.Machine{ID: m.ID, Hostname: m.Name(), Fences: true}
}

// fenceTimeOf returns a removed machine's promise. The mark has none if it is damaged, or if the
// machine's record was, so the longest of the other machines stands in.
func (x *index) fenceTimeOf(mark *registry.Removed) time.Duration {
	if ms := mark.GetFencesWithinMs(); ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	var longest time.Duration
	for _, other := range x.Machines.ByID {
		longest = max(longest, other.Promise.Within)
	}
	return longest
}

// outlives says that a machine which was removed may still run units that must never
// run twice at once. They stay with it until it has surely ended them.
func (x *index) outlives(m *state.Machine, now time.Time) bool {
	if ended, _ := state.FencedUpTo(m, now); m.Known.ID == "" || m.Promise.Within == 0 || ended >= unit.FencingLease {
		return false
	}
	for name := range x.Cluster.Units(m.ID) {
		_, isRead := x.Cluster.Standing(name) // the first list leaves some units to the first sync
		if isRead && x.Cluster.FencingOf(name) == unit.FencingNone {
			continue
		}
		if !m.Removed {
			m.Removed = true
			m.Known.State, m.Known.Why, m.Known.Sure = placement.Lost, "was removed a moment ago", unit.FencingNone
			x.Cluster.SetMachine(m.Known)
			x.markMachine(m)
		}
		return true
	}
	return false
}

func ownAddresses(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			all = append(all, p)
		}
	}
	return all
}
