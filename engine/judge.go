package engine

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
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
	m := x.machines.entry(registry.MachineID(id))
	x.machines.unsettled[m.id] = true
	switch {
	case prefix == registry.MachinesPrefix:
		m.modified = modified(e)
		if m.rec = readEvent[registry.Machine](x.records, e); m.rec != nil {
			m.promise, _ = registry.FencingOf(m.rec)
		}
		x.reboots.noteWanted(m)
	case prefix == registry.AlivePrefix:
		m.living = !e.Deleted
		m.missing = now
		m.alive = readEvent[registry.Alive](x.records, e)
	case which == "away":
		m.away, m.left = readEvent[registry.Away](x.records, e), time.Time{}
		if x.listed {
			m.left = now
		}
	case which == "operator":
		m.settings, m.set = readEvent[registry.Settings](x.records, e), modified(e)
		m.unreadable = m.settings == nil && !e.Deleted
	case which == "reboot":
		x.reboots.apply(m, e, x.listed, now)
	}
	x.networks.noteMachine(m)
}

// judgeMachines updates the placement index with each machine's fate at this
// moment, and marks the units that this concerns.
func (x *index) judgeMachines(now time.Time) {
	if len(x.machines.unsettled) == 0 {
		return
	}
	x.machines.judgeBrake(now)
	for _, id := range slices.Sorted(maps.Keys(x.machines.unsettled)) {
		m := x.machines.byID[id]
		x.judgeMachine(m, now)
		setMember(x.machines.unsettled, id, m.known.ID != "" && !m.living)
	}
	x.restore.findUnheard()
}

func (x *index) judgeMachine(m *machineEntry, now time.Time) {
	if !m.registered() {
		if !x.outlives(m, now) {
			x.dropMachine(m)
		}
		return
	}
	f := x.timing.judge(m, x.machines.gossip, now)
	braked := x.machines.braked && f.state == placement.Lost && m.away.GetConfirmedBy() == ""
	if braked {
		f.state = placement.Held
	}
	to := placement.Machine{
		ID: m.id, Hostname: m.name(), State: f.state, Why: f.why,
		Metadata: registry.Selectable(m.rec, m.settings),
		Cordoned: m.settings.GetCordon(), Drained: m.drained(), Passing: m.reboot.awaits(),
		Systemd: m.rec.GetFacts()[registry.FactSystemd],
		Memory:  m.rec.GetMemoryBytes(), CPU: 1000 * uint64(m.rec.GetCpus()), Tasks: m.rec.GetTasksMax(),
	}
	to.Sure, _ = fencedUpTo(m, now)
	to.SetNames = m.rec.GetFacts()[registry.FactSetNames] != ""
	to.Overlays, to.Probes = m.rec.HasOverlays(), m.rec.AnswersProbes()
	to.Floats, to.Addresses = m.rec.HasIngress(), ownAddresses(m.rec.GetAddresses())
	to.NoCarrier = ownAddresses(strings.Fields(m.rec.GetFacts()[registry.FactNoCarrier]))
	to.ProxyDown = m.rec.GetFacts()[registry.FactProxyDown] != ""
	to.Ingress = x.ingress.selects(m)
	to.Fences = m.promise.Within > 0
	to.HidesVolumes = !to.Fences // both came with the same release
	if m.rec == nil || m.unreadable {
		to.SetNames, to.Overlays, to.Probes = m.known.SetNames, m.known.Overlays, m.known.Probes
		to.Floats, to.Addresses = m.known.Floats, m.known.Addresses
		to.Ingress = m.known.Ingress && x.ingress.rec != nil
		to.Metadata, to.Memory, to.CPU, to.Tasks = m.known.Metadata, m.known.Memory, m.known.CPU, m.known.Tasks
	}
	_, control := x.records.Get(registry.MemberKey(m.id))
	to.Metadata = registry.WithControl(to.Metadata, control)
	if m.living && m.rec != nil && m.unreadable {
		to.Help = "have the settings of " + m.name() + " written again: clusterctl machine restore " + m.name()
	}
	booted := m.living && m.alive.GetIncarnation() != m.boot
	if booted {
		if m.boot != "" {
			x.refusals.forgetMachine(m.id)
		}
		m.boot = m.alive.GetIncarnation()
	}
	if m.known.ID == m.id && sameMachine(m.known, to) && braked == m.braked && !booted {
		return
	}
	if m.known.State != to.State || m.known.Why != to.Why {
		state, condition := f.describe()
		x.log.Info("machine judged", "machine", m.id, "hostname", m.name(), "state", state, "braked", braked, registry.ConditionKey, condition, registry.EventKey, registry.EventMachine)
	}
	m.known, m.braked, m.removed = to, braked, false
	x.cluster.SetMachine(to)
	if x.listed || to.State != placement.Ready || to.Drained { // else see load
		x.markMachine(m)
	}
}

func sameMachine(a, b placement.Machine) bool {
	return a.Hostname == b.Hostname && a.State == b.State && a.Why == b.Why && a.Cordoned == b.Cordoned &&
		a.Ingress == b.Ingress && a.Floats == b.Floats && a.Probes == b.Probes && slices.Equal(a.Addresses, b.Addresses) &&
		a.ProxyDown == b.ProxyDown && slices.Equal(a.NoCarrier, b.NoCarrier) &&
		a.Drained == b.Drained && a.Passing == b.Passing && a.Sure == b.Sure && a.Fences == b.Fences && a.SetNames == b.SetNames && a.Overlays == b.Overlays && a.Systemd == b.Systemd && a.Memory == b.Memory && a.CPU == b.CPU && a.Tasks == b.Tasks && maps.Equal(a.Metadata, b.Metadata)
}

func (x *index) dropMachine(m *machineEntry) {
	if m.known.ID != "" {
		x.log.Info("machine removed", "machine", m.id, "hostname", m.known.Hostname, "state", "was removed", registry.EventKey, registry.EventMachine)
	}
	m.known, m.removed = placement.Machine{}, false
	m.boot = ""
	x.cluster.DropMachine(m.id)
	x.markMachine(m)
	if x.machines.isUnused(m) {
		delete(x.machines.byID, m.id)
	}
}

// markMachine marks the units that a machine's change concerns.
func (x *index) markMachine(m *machineEntry) {
	x.queue.markAll(x.cluster.Units(m.id))
	maps.Copy(x.queue.dirty, m.strays)
	maps.Copy(x.queue.dirty, x.globals)
	x.queue.mark(x.cluster.Wakes(m.id)...)
	x.ingress.wake()
	x.datasets.wake()
	if len(x.unplaced) <= refreshMax {
		maps.Copy(x.queue.dirty, x.unplaced)
	}
}

// refreshMax is how many units may wait for their reasons to be updated
// whenever a machine changes. When more wait, only those that the change helps
// are decided again: a write for each of the others would be too many.
const refreshMax = 1000

// outlives says that a machine which was removed may still run units that must never
// run twice at once. They stay with it until it has surely ended them.
func (x *index) outlives(m *machineEntry, now time.Time) bool {
	if ended, _ := fencedUpTo(m, now); m.known.ID == "" || m.promise.Within == 0 || ended >= unit.FencingLease {
		return false
	}
	for name := range x.cluster.Units(m.id) {
		if x.cluster.Unit(name).Options.Fencing == unit.FencingNone {
			continue
		}
		if !m.removed {
			m.removed = true
			m.known.State, m.known.Why, m.known.Sure = placement.Lost, "was removed a moment ago", unit.FencingNone
			x.cluster.SetMachine(m.known)
			x.markMachine(m)
		}
		return true
	}
	return false
}
