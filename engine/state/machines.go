package state

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Machines are the cluster's machines, and what is known of their health.
type Machines struct {
	log     *slog.Logger
	timing  Timing
	Gossip  Gossip
	cluster *placement.Cluster
	files   *Files

	ByID      map[registry.MachineID]*Machine
	Unsettled map[registry.MachineID]bool // to be judged again: changed, or waiting for a time
	Braked    bool                        // too many are missing for units to move

	wasCertain bool // that held at the last judgement even without the doubted machines
}

func newMachines(log *slog.Logger, timing Timing, gossip Gossip, cluster *placement.Cluster, files *Files) *Machines {
	return &Machines{
		log: log, timing: timing, Gossip: gossip, cluster: cluster, files: files,
		ByID: map[registry.MachineID]*Machine{}, Unsettled: map[registry.MachineID]bool{},
	}
}

// Entry returns a machine's entry, and makes it if need be.
func (ms *Machines) Entry(id registry.MachineID) *Machine {
	m := ms.ByID[id]
	if m == nil {
		m = &Machine{ID: registry.MachineID(strings.Clone(string(id)))}
		ms.ByID[m.ID] = m
	}
	return m
}

// Machine is all that the registry has about one machine.
type Machine struct {
	ID         registry.MachineID
	Record     *registry.Machine
	Modified   registry.Revision // of machines/<id>; 0: not registered
	Settings   *registry.Settings
	Set        registry.Revision // of the settings; 0: there are none
	Unreadable bool              // the settings are there, but not readable
	Away       *registry.Away
	Left       time.Time // when it was seen to go away; zero: before this term
	Alive      *registry.Alive
	Living     bool               // alive/<id> is there
	Missing    time.Time          // since when it is known to be gone
	Promise    registry.Fencing   // as it last said
	Strays     map[unit.Name]bool // observed on it, and not assigned to it
	Reboot     Reboot

	Known   placement.Machine // as the placement index has it
	Boot    string            // the incarnation it was last alive in
	Removed bool              // it was removed, and is known only since it may still run fenced units
	Braked  bool              // only the brake keeps its units there
}

// Registered says that the machine has a record.
func (m *Machine) Registered() bool { return m.Modified != 0 }

// Name is what logs and texts call a machine.
func (m *Machine) Name() string {
	if h := m.Record.GetHostname(); h != "" {
		return h
	}
	return m.ID.Short()
}

// Drained says whether units are to leave a machine: an operator said so, or it is about
// to be rebooted.
func (m *Machine) Drained() bool {
	return m.Settings.GetDrain() || registry.LeavesToReboot(m.Reboot.Record, m.Alive.GetIncarnation())
}

// Verdict is what becomes of a machine's units, and until when that holds; a zero
// until means until something changes.
type Verdict struct {
	State placement.State
	Why   string
	until time.Time
	dead  bool
}

// Judge says what becomes of a machine's units at a moment.
func (t Timing) Judge(m *Machine, gossip Gossip, now time.Time) Verdict {
	switch {
	case m.Living && m.Record == nil:
		return Verdict{State: placement.Held, Why: "has a record that can't be read"}
	case m.Living && m.Unreadable:
		return Verdict{State: placement.Held, Why: "has settings that can't be read"}
	}
	v := status.Timeouts{Grace: t.Grace, Settle: t.Settle, AwayLimit: t.AwayLimit, Silence: t.Silence}.Judge(status.Presence{
		Living: m.Living, Away: m.Away, AwayKnown: m.Left, Missing: m.Missing,
		Drained: m.Drained(), GivenUp: gossip.Liveness(m.ID) == Dead, Unheard: gossip.Unheard(m.ID),
	}, now)
	f := Verdict{State: placement.Held, until: v.Until}
	if v.Lost() {
		f.State = placement.Lost
	}
	switch v.Cause {
	case status.Present:
		return Verdict{}
	case status.Leaving, status.Away:
		f.Why = "is away"
	case status.Silent:
		f.Why = "is silent"
	case status.AwayDrained:
		f.Why = "is away, and drained"
	case status.AwayTooLong:
		f.Why = fmt.Sprintf("is away for more than %v", t.AwayLimit)
	case status.ShutDown:
		f.Why = "is shut down"
	case status.Confirmed:
		f.Why = "is dead, as " + m.Away.ConfirmedBy + " confirmed"
		f.dead = true
	case status.Dead:
		f.Why = "is dead"
		f.dead = true
	}
	return f
}

// RestartWaits is called when this engine has missed revisions. A machine without a lease may have
// had one meanwhile, and may still run its fenced units, so it counts as missing from now.
func (ms *Machines) RestartWaits(now time.Time) {
	for id, m := range ms.ByID {
		stayedAway := m.Away != nil && m.Left.Before(now) // a machine that returns deletes that record
		if !m.Living && !stayedAway {
			m.Missing, ms.Unsettled[id] = now, true
		}
	}
}

// IsUnused says that there is nothing about a machine in the registry.
func (ms *Machines) IsUnused(m *Machine) bool {
	if m.Registered() || m.Living || m.Away != nil || m.Settings != nil || m.Unreadable || m.Reboot.Record != nil || len(m.Strays) > 0 {
		return false
	}
	for range ms.cluster.Units(m.ID) {
		return false
	}
	return true
}

// DropIfUnused is called when a unit has left a machine. One that was removed is
// forgotten with its last unit.
func (ms *Machines) DropIfUnused(id registry.MachineID) {
	if m := ms.ByID[id]; m != nil && !ms.Unsettled[id] && ms.IsUnused(m) {
		delete(ms.ByID, id)
	}
}

// Describe returns the attributes of a machine's event: its state in words, and its condition.
func (f Verdict) Describe() (state, condition string) {
	switch {
	case f.State == placement.Ready:
		return "is ready", registry.ConditionReady
	case f.dead:
		return f.Why, registry.ConditionDead
	}
	return f.Why, ""
}

// JudgeBrake stops moves when more than half, or another share, of the registered
// machines are missing: then it is more likely that this side is cut off, or that there
// is a power failure that will end. Machines that gossip doubts count as missing for as
// long as a machine's grace lasts, since leases that end together are not seen to end
// at once; later on, a lease that holds counts for more than gossip.
func (ms *Machines) JudgeBrake(now time.Time) {
	registered, missing, doubted := 0, 0, 0
	doubt := false
	for id := range ms.Unsettled {
		m := ms.ByID[id]
		if !m.Living && m.Missing.IsZero() {
			m.Missing = now // it was already missing when this term began
		}
		doubt = doubt || m.Registered() && !m.Living && now.Before(m.Missing.Add(ms.timing.Grace))
	}
	for id, m := range ms.ByID {
		if !m.Registered() {
			continue
		}
		registered++
		if !m.Living {
			missing++
		} else if !doubt {
			continue
		} else if l := ms.Gossip.Liveness(id); l == Suspect || l == Dead {
			doubted++
		}
	}
	on := missing > 0 && float64(missing+doubted) > ms.timing.Brake*float64(registered)
	// Doubt ends within seconds, and an engine that was cut off or paused doubts sound machines. So it makes no event.
	isCertain := float64(missing) > ms.timing.Brake*float64(registered)
	if isCertain && !ms.wasCertain {
		const event = "too many machines are missing: units stay where they are until machines return, " +
			"or an operator confirms that they are dead"
		ms.log.Warn(event, "missing", missing, "doubted", doubted, "registered", registered,
			registry.EventKey, registry.EventMachine)
	}
	ms.wasCertain = isCertain
	if on != ms.Braked {
		ms.Braked = on
		for id, m := range ms.ByID {
			if !m.Living {
				ms.Unsettled[id] = true
			}
		}
		if on {
			ms.log.Info("units stay where they are", "missing", missing, "doubted", doubted, "registered", registered)
		} else {
			ms.log.Info("enough machines are back: units may move again", "missing", missing, "registered", registered)
		}
	}
}

// NextJudgement is the earliest moment at which a machine's fate changes by
// itself; zero when there is none.
func (ms *Machines) NextJudgement(now time.Time) time.Time {
	var next time.Time
	for id := range ms.Unsettled {
		m := ms.ByID[id]
		if f := ms.timing.Judge(m, ms.Gossip, now); !f.until.IsZero() {
			next = Earlier(next, f.until)
		}
		if _, until := FencedUpTo(m, now); !until.IsZero() {
			next = Earlier(next, until)
		}
		if sure := m.Missing.Add(ms.timing.Grace); m.Braked && now.Before(sure) {
			next = Earlier(next, sure)
		}
	}
	return next
}

// There says that the machine is alive, and has not said that it goes away.
func (m *Machine) There() bool { return m.Living && m.Away == nil }

// Reboot is what is known of a machine's reboot.
type Reboot struct {
	Record   *registry.Reboot // nil: no reboot is pending
	Modified registry.Revision
	Since    time.Time // since when it is seen in its phase; if it waits, since when its turn could come
}

// Awaits says that the machine's turn is still to come.
func (r *Reboot) Awaits() bool {
	return r.Record != nil && r.Record.Failed == "" && r.Record.Phase == registry.RebootPhase_REBOOT_WAITING
}
