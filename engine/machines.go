package engine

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

// machines are the cluster's machines, and what is known of their health.
type machines struct {
	log     *slog.Logger
	timing  Timing
	gossip  Gossip
	cluster *placement.Cluster

	byID      map[registry.MachineID]*machineEntry
	unsettled map[registry.MachineID]bool // to be judged again: changed, or waiting for a time
	braked    bool                        // too many are missing for units to move
}

func newMachines(log *slog.Logger, timing Timing, gossip Gossip, cluster *placement.Cluster) *machines {
	return &machines{
		log: log, timing: timing, gossip: gossip, cluster: cluster,
		byID: map[registry.MachineID]*machineEntry{}, unsettled: map[registry.MachineID]bool{},
	}
}

// entry returns a machine's entry, and makes it if need be.
func (ms *machines) entry(id registry.MachineID) *machineEntry {
	m := ms.byID[id]
	if m == nil {
		m = &machineEntry{id: registry.MachineID(strings.Clone(string(id)))}
		ms.byID[m.id] = m
	}
	return m
}

// machineEntry is all that the registry has about one machine.
type machineEntry struct {
	id         registry.MachineID
	rec        *registry.Machine
	modified   registry.Revision // of machines/<id>; 0: not registered
	settings   *registry.Settings
	set        registry.Revision // of the settings; 0: there are none
	unreadable bool              // the settings are there, but not readable
	away       *registry.Away
	left       time.Time // when it was seen to go away; zero: before this term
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

// drained says whether units are to leave a machine: an operator said so, or it is about
// to be rebooted.
func (m *machineEntry) drained() bool {
	return m.settings.GetDrain() || registry.LeavesToReboot(m.reboot.rec, m.alive.GetIncarnation())
}

// machineVerdict is what becomes of a machine's units, and until when that holds; a zero
// until means until something changes.
type machineVerdict struct {
	state placement.State
	why   string
	until time.Time
	dead  bool
}

// judge says what becomes of a machine's units at a moment.
func (t Timing) judge(m *machineEntry, gossip Gossip, now time.Time) machineVerdict {
	switch {
	case m.living && m.rec == nil:
		return machineVerdict{state: placement.Held, why: "has a record that can't be read"}
	case m.living && m.unreadable:
		return machineVerdict{state: placement.Held, why: "has settings that can't be read"}
	}
	v := status.Timeouts{Grace: t.Grace, Settle: t.Settle, AwayLimit: t.AwayLimit, Silence: t.Silence}.Judge(status.Presence{
		Living: m.living, Away: m.away, AwayKnown: m.left, Missing: m.missing,
		Drained: m.drained(), GivenUp: gossip.Liveness(m.id) == Dead, Unheard: gossip.Unheard(m.id),
	}, now)
	f := machineVerdict{state: placement.Held, until: v.Until}
	if v.Lost() {
		f.state = placement.Lost
	}
	switch v.Cause {
	case status.Present:
		return machineVerdict{}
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

// restartWaits is called when this engine has missed revisions. A machine without a lease may have
// had one meanwhile, and may still run its fenced units, so it counts as missing from now.
func (ms *machines) restartWaits(now time.Time) {
	for id, m := range ms.byID {
		stayedAway := m.away != nil && m.left.Before(now) // a machine that returns deletes that record
		if !m.living && !stayedAway {
			m.missing, ms.unsettled[id] = now, true
		}
	}
}

// isUnused says that there is nothing about a machine in the registry.
func (ms *machines) isUnused(m *machineEntry) bool {
	if m.registered() || m.living || m.away != nil || m.settings != nil || m.unreadable || m.reboot.rec != nil || len(m.strays) > 0 {
		return false
	}
	for range ms.cluster.Units(m.id) {
		return false
	}
	return true
}

// dropIfUnused is called when a unit has left a machine. One that was removed is
// forgotten with its last unit.
func (ms *machines) dropIfUnused(id registry.MachineID) {
	if m := ms.byID[id]; m != nil && !ms.unsettled[id] && ms.isUnused(m) {
		delete(ms.byID, id)
	}
}

// describe returns the attributes of a machine's event: its state in words, and its condition.
func (f machineVerdict) describe() (state, condition string) {
	switch {
	case f.state == placement.Ready:
		return registry.StateReady, registry.ConditionReady
	case f.dead:
		return f.why, registry.ConditionDead
	}
	return f.why, ""
}

// judgeBrake stops moves when more than half, or another share, of the registered
// machines are missing: then it is more likely that this side is cut off, or that there
// is a power failure that will end. Machines that gossip doubts count as missing for as
// long as a machine's grace lasts, since leases that end together are not seen to end
// at once; later on, a lease that holds counts for more than gossip.
func (ms *machines) judgeBrake(now time.Time) {
	registered, missing, doubted := 0, 0, 0
	doubt := false
	for id := range ms.unsettled {
		m := ms.byID[id]
		if !m.living && m.missing.IsZero() {
			m.missing = now // it was already missing when this term began
		}
		doubt = doubt || m.registered() && !m.living && now.Before(m.missing.Add(ms.timing.Grace))
	}
	for id, m := range ms.byID {
		if !m.registered() {
			continue
		}
		registered++
		if !m.living {
			missing++
		} else if !doubt {
			continue
		} else if l := ms.gossip.Liveness(id); l == Suspect || l == Dead {
			doubted++
		}
	}
	on := missing > 0 && float64(missing+doubted) > ms.timing.Brake*float64(registered)
	if on != ms.braked {
		ms.braked = on
		for id, m := range ms.byID {
			if !m.living {
				ms.unsettled[id] = true
			}
		}
		if on {
			ms.log.Warn("too many machines are missing: units stay where they are until machines return, or an operator confirms that they are dead",
				"missing", missing, "doubted", doubted, "registered", registered, registry.EventKey, registry.EventMachine)
		} else {
			ms.log.Info("enough machines are back: units may move again", "missing", missing, "registered", registered)
		}
	}
}

// nextJudgement is the earliest moment at which a machine's fate changes by
// itself; zero when there is none.
func (ms *machines) nextJudgement(now time.Time) time.Time {
	var next time.Time
	for id := range ms.unsettled {
		m := ms.byID[id]
		if f := ms.timing.judge(m, ms.gossip, now); !f.until.IsZero() {
			next = earlier(next, f.until)
		}
		if _, until := fencedUpTo(m, now); !until.IsZero() {
			next = earlier(next, until)
		}
		if sure := m.missing.Add(ms.timing.Grace); m.braked && now.Before(sure) {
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

func (m *machineEntry) there() bool { return m.living && m.away == nil }
