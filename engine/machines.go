package engine

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// machineEntry is all that the registry has about one machine.
type machineEntry struct {
	id         registry.MachineID
	rec        *registry.Machine
	modified   registry.Revision // of machines/<id>; 0: not registered
	settings   *registry.Settings
	set        registry.Revision // of the settings; 0: there are none
	unreadable bool              // the settings are there, but not readable
	away       *registry.Away
	left       time.Time // when it was seen to go away; zero: before this reign
	alive      *registry.Alive
	living     bool               // alive/<id> is there
	missing    time.Time          // since when it is known to be gone
	promise    registry.Fencing   // as it last said
	strays     map[unit.Name]bool // observed on it, and not assigned to it
	reboot     rebootEntry

	known   placement.Machine // as the placement index has it
	boot    string            // the incarnation it was last alive in
	removed bool              // it was removed, and is known only since it may still run fenced units
	braked  bool              // only the brake keeps its units there
}

func (m *machineEntry) registered() bool { return m.modified != 0 }

// name is what logs and texts call a machine.
func (m *machineEntry) name() string {
	if h := m.rec.GetHostname(); h != "" {
		return h
	}
	return m.id.Short()
}

func (x *index) applyMachine(prefix, rest string, e registry.Event, now time.Time) {
	id, which := rest, ""
	if prefix == registry.SettingsPrefix {
		first, name, ok := registry.CutMachineUnit(rest)
		if !ok {
			return
		}
		id, which = string(first), string(name)
	}
	m := x.machine(registry.MachineID(id))
	x.restless[m.id] = true
	switch {
	case prefix == registry.MachinesPrefix:
		m.modified = modified(e)
		if m.rec = news[registry.Machine](x, e); m.rec != nil {
			m.promise, _ = registry.FencingOf(m.rec)
		}
		setMember(x.wishes, m.id, m.rec.GetRebootsNow())
	case prefix == registry.AlivePrefix:
		m.living = !e.Deleted
		m.missing = now
		m.alive = news[registry.Alive](x, e)
	case which == "away":
		m.away, m.left = news[registry.Away](x, e), time.Time{}
		if x.listed {
			m.left = now
		}
	case which == "operator":
		m.settings, m.set = news[registry.Settings](x, e), modified(e)
		m.unreadable = m.settings == nil && !e.Deleted
	case which == "reboot":
		x.applyReboot(m, e, now)
	}
}

// drained says whether units are to leave a machine: an operator said so, or it is about
// to be rebooted.
func (m *machineEntry) drained() bool {
	return m.settings.GetDrain() || registry.LeavesToReboot(m.reboot.rec, m.alive.GetIncarnation())
}

// news is a record after e: nil when it is gone, or unreadable.
func news[T any, P interface {
	*T
	registry.Message
}](x *index, e registry.Event) P {
	if e.Deleted {
		return nil
	}
	return read[T, P](x, e.Record)
}

// fate is what becomes of a machine's units, and until when that holds; a zero
// until means until something changes.
type fate struct {
	state placement.State
	why   string
	until time.Time
	dead  bool
}

// judge says what becomes of a machine's units at a moment.
func (t Timing) judge(m *machineEntry, gossip Liveness, now time.Time) fate {
	switch {
	case m.living && m.rec == nil:
		return fate{state: placement.Held, why: "has a record that can't be read"}
	case m.living && m.unreadable:
		return fate{state: placement.Held, why: "has settings that can't be read"}
	}
	v := status.Timeouts{Grace: t.Grace, Settle: t.Settle, AwayLimit: t.AwayLimit}.Judge(status.Presence{
		Living: m.living, Away: m.away, AwayKnown: m.left, Missing: m.missing,
		Drained: m.drained(), GivenUp: gossip == Dead,
	}, now)
	f := fate{state: placement.Held, until: v.Until}
	if v.Lost() {
		f.state = placement.Lost
	}
	switch v.Cause {
	case status.Present:
		return fate{}
	case status.Leaving, status.Away:
		f.why = "is away"
	case status.Silent:
		f.why = "is silent"
	case status.AwayDrained:
		f.why = "is away, and drained"
	case status.AwayTooLong:
		f.why = fmt.Sprintf("is away for more than %v", t.AwayLimit)
	case status.ShutDown:
		f.why = "is shut down"
	case status.Confirmed:
		f.why, f.dead = registry.StateDead+", as "+m.away.ConfirmedBy+" confirmed", true
	case status.Dead:
		f.why, f.dead = registry.StateDead, true
	}
	return f
}

// judgeMachines updates the placement index with each machine's fate at this
// moment, and marks the units that this concerns.
func (x *index) judgeMachines(now time.Time) {
	if len(x.restless) == 0 {
		return
	}
	x.judgeBrake(now)
	for _, id := range slices.Sorted(maps.Keys(x.restless)) {
		m := x.machines[id]
		x.judgeMachine(m, now)
		setMember(x.restless, id, m.known.ID != "" && !m.living)
	}
	x.findUnheard()
}

func (x *index) judgeMachine(m *machineEntry, now time.Time) {
	if !m.registered() {
		if !x.outlives(m, now) {
			x.dropMachine(m)
		}
		return
	}
	f := x.timing.judge(m, x.gossip.Liveness(m.id), now)
	braked := x.braked && f.state == placement.Lost && m.away.GetConfirmedBy() == ""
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
	to.Sure, _ = sure(m, now)
	to.Fences = m.promise.Within > 0
	to.HidesVolumes = !to.Fences // both came with the same release
	if m.rec == nil || m.unreadable {
		to.Metadata, to.Memory, to.CPU, to.Tasks = m.known.Metadata, m.known.Memory, m.known.CPU, m.known.Tasks
	}
	if m.living && m.rec != nil && m.unreadable {
		to.Help = "have the settings of " + m.name() + " written again: clusterctl machine restore " + m.name()
	}
	booted := m.living && m.alive.GetIncarnation() != m.boot
	if booted {
		if m.boot != "" {
			x.untake(m.id)
		}
		m.boot = m.alive.GetIncarnation()
	}
	if m.known.ID == m.id && equal(m.known, to) && braked == m.braked && !booted {
		return
	}
	if m.known.State != to.State || m.known.Why != to.Why {
		state, condition := f.describe()
		x.log.Info("machine judged", "machine", m.id, "hostname", m.name(), "state", state, "braked", braked, registry.ConditionKey, condition, registry.EventKey, registry.EventMachine)
	}
	m.known, m.braked, m.removed = to, braked, false
	x.cluster.SetMachine(to)
	if x.listed || to.State != placement.Ready || to.Drained { // else see learn
		x.markMachine(m)
	}
}

func (x *index) dropMachine(m *machineEntry) {
	if m.known.ID != "" {
		x.log.Info("machine removed", "machine", m.id, "hostname", m.known.Hostname, "state", "was removed", registry.EventKey, registry.EventMachine)
	}
	m.known, m.removed = placement.Machine{}, false
	m.boot = ""
	x.cluster.DropMachine(m.id)
	x.markMachine(m)
	if x.spent(m) {
		delete(x.machines, m.id)
	}
}

// spent says that there is nothing about a machine in the registry.
func (x *index) spent(m *machineEntry) bool {
	if m.registered() || m.living || m.away != nil || m.settings != nil || m.unreadable || m.reboot.rec != nil || len(m.strays) > 0 {
		return false
	}
	for range x.cluster.Units(m.id) {
		return false
	}
	return true
}

// relieve is called when a unit has left a machine. One that was removed is
// forgotten with its last unit.
func (x *index) relieve(id registry.MachineID) {
	if m := x.machines[id]; m != nil && !x.restless[id] && x.spent(m) {
		delete(x.machines, id)
	}
}

func equal(a, b placement.Machine) bool {
	return a.Hostname == b.Hostname && a.State == b.State && a.Why == b.Why && a.Cordoned == b.Cordoned &&
		a.Drained == b.Drained && a.Passing == b.Passing && a.Sure == b.Sure && a.Fences == b.Fences && a.Systemd == b.Systemd && a.Memory == b.Memory && a.CPU == b.CPU && a.Tasks == b.Tasks && maps.Equal(a.Metadata, b.Metadata)
}

// describe returns the attributes of a machine's event: its state in words, and its condition.
func (f fate) describe() (state, condition string) {
	switch {
	case f.state == placement.Ready:
		return registry.StateReady, registry.ConditionReady
	case f.dead:
		return f.why, registry.ConditionDead
	}
	return f.why, ""
}

// markMachine marks the units that a machine's change concerns.
func (x *index) markMachine(m *machineEntry) {
	for name := range x.cluster.Units(m.id) {
		x.dirty[name] = true
	}
	for name := range m.strays {
		x.dirty[name] = true
	}
	for name := range x.globals {
		x.dirty[name] = true
	}
	x.wake(m.id)
	if len(x.unplaced) <= refreshMax {
		for name := range x.unplaced {
			x.dirty[name] = true
		}
	}
}

// refreshMax is how many units may wait for their reasons to be updated
// whenever a machine changes. When more wait, only those that the change helps
// are decided again: a write for each of the others would be too many.
const refreshMax = 1000

// wake marks the waiting units that a change of or on a machine may help.
func (x *index) wake(id registry.MachineID) {
	for _, name := range x.cluster.Wakes(id) {
		x.dirty[name] = true
	}
}

// judgeBrake stops moves when more than half, or another share, of the registered
// machines are missing: then it is more likely that this side is cut off, or that there
// is a power failure that will end. Machines that gossip doubts count as missing for as
// long as a machine's grace lasts, since leases that end together are not seen to end
// at once; later on, a lease that holds counts for more than gossip.
func (x *index) judgeBrake(now time.Time) {
	registered, missing, doubted := 0, 0, 0
	doubt := false
	for id := range x.restless {
		m := x.machines[id]
		if !m.living && m.missing.IsZero() {
			m.missing = now // it was already missing when this reign began
		}
		doubt = doubt || m.registered() && !m.living && now.Before(m.missing.Add(x.timing.Grace))
	}
	for id, m := range x.machines {
		if !m.registered() {
			continue
		}
		registered++
		if !m.living {
			missing++
		} else if !doubt {
			continue
		} else if l := x.gossip.Liveness(id); l == Suspect || l == Dead {
			doubted++
		}
	}
	on := missing > 0 && float64(missing+doubted) > x.timing.Brake*float64(registered)
	if on != x.braked {
		x.braked = on
		for id, m := range x.machines {
			if !m.living {
				x.restless[id] = true
			}
		}
		if on {
			x.log.Warn("too many machines are missing: units stay where they are until machines return, or an operator confirms that they are dead",
				"missing", missing, "doubted", doubted, "registered", registered, registry.EventKey, registry.EventMachine)
		} else {
			x.log.Info("enough machines are back: units may move again", "missing", missing, "registered", registered)
		}
	}
}

// nextJudgement is the earliest moment at which a machine's fate changes by
// itself; zero when there is none.
func (x *index) nextJudgement(now time.Time) time.Time {
	var next time.Time
	for id := range x.restless {
		m := x.machines[id]
		if f := x.timing.judge(m, x.gossip.Liveness(id), now); !f.until.IsZero() {
			next = earlier(next, f.until)
		}
		if _, until := sure(m, now); !until.IsZero() {
			next = earlier(next, until)
		}
		if sure := m.missing.Add(x.timing.Grace); m.braked && now.Before(sure) {
			next = earlier(next, sure)
		}
	}
	return next
}

// earlier returns the earlier of two moments, where zero means none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
