package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
)

const rebootLimit = time.Minute // RebootLimit=

// orderReboots is clusterctl machine reboot, for some of the machines that are there.
func (w *world) orderReboots() {
	r := w.dice("reboots")
	var missing []string
	lacksControl := false
	for _, m := range w.machines {
		if !m.there() && !w.wasRemoved(m.id) {
			missing, lacksControl = append(missing, string(m.id)), lacksControl || m.control
		}
	}
	var ops []registry.Op
	var boots []string
	for turn, i := range r.Perm(len(w.machines)) {
		m := w.machines[i]
		alive, err := registry.Decode[registry.Alive](w.latest[registry.AliveKey(m.id)])
		if old := w.years.reboots[m.id]; err != nil || !m.there() || m.control && lacksControl || old != nil && old.Failed == "" || r.sometimes(4) {
			continue
		}
		boots = append(boots, alive.Incarnation)
		ops = append(ops, registry.Op{Key: registry.RebootKey(m.id), Value: registry.Encode(&registry.Reboot{
			Incarnation: alive.Incarnation, Turn: uint32(turn), OrderedUnixMs: time.Now().UnixMilli(), Who: "operator", Without: missing,
		})})
	}
	if len(ops) == 0 {
		return
	}
	if _, err := w.commit(nil, ops); err == nil {
		w.say("operator: reboot %v", boots)
		w.years.owed = append(w.years.owed, boots...)
	}
}

// there says that the registry has the machine as alive.
func (m *machine) there() bool {
	return m.latest[registry.AliveKey(m.id)].Key != "" && m.latest[registry.AwayKey(m.id)].Key == ""
}

// needReboot makes the machine's system want a reboot, while its window is open for a while.
func (m *machine) needReboot() {
	if !m.on || m.wish.Now {
		return
	}
	set := func(wish agent.RebootWish) {
		if m.wish = wish; m.run != nil {
			m.run.agent.SetRebootWish(wish)
		}
	}
	m.say("%s needs a reboot, and its window opens", m.name)
	set(agent.RebootWish{Why: "a new kernel", Now: true})
	boot := m.boots
	m.meanwhile(m.dice("window").upTo(90*time.Second), func() {
		if m.boots == boot {
			m.say("%s: its window closes", m.name)
			set(agent.RebootWish{Why: "a new kernel"})
		}
	})
}

// reboot is what the agent calls. A program may hold it back, now and then for too long.
func (l *link) reboot(ctx context.Context) error {
	m := l.machine
	return l.ask(ctx, &question{who: l.who, text: "reboot", fate: func(q *question) {
		if l.gone() || m.stopping {
			q.answered <- nil
			return
		}
		if r := m.dice("inhibitor"); m.inhibited.IsZero() && r.sometimes(4) {
			d := r.upTo(2 * rebootLimit)
			m.inhibited, m.years.slow = time.Now().Add(d), m.years.slow || d > rebootLimit/4
		}
		if time.Now().Before(m.inhibited) {
			q.answered <- errors.New("a program holds an inhibitor lock")
			return
		}
		if until := m.years.told[m.incarnation()]; time.Since(until) > m.staleness() {
			m.broken("%s reboots, and no order to do so stands", m.name)
		}
		q.answered <- nil
		m.shutDown()
	}})
}

// shutDown ends clusterd cleanly, and then everything else. Now and then the machine is
// slow to come back.
func (m *machine) shutDown() {
	m.say("%s shuts down", m.name)
	m.stopping = true
	m.interruptsCopies()
	r, boot := m.dice("shutdown"), m.boots
	same := func() bool { return m.on && m.boots == boot }
	m.meanwhile(r.upTo(time.Second), func() {
		if same() && m.run != nil {
			m.run.stopping.Store(true)
			m.beginAgain(errors.New("clusterd is stopped"))
		}
	})
	m.meanwhile(time.Second+r.upTo(3*time.Second), func() {
		if !same() {
			return
		}
		m.powerOff()
		takes := r.upTo(rebootLimit / 4)
		if r.sometimes(6) {
			takes, m.years.slow = rebootLimit+r.upTo(rebootLimit), true
		}
		m.meanwhile(takes, m.boot)
	})
}

// staleness is how old what a program acts on may be.
func (w *world) staleness() time.Duration {
	switch {
	case time.Since(w.years.flowed) < slack:
		return time.Minute
	case w.years.late:
		return lateMax + slack
	}
	return slack
}

// leavesToReboot says that it is the machine's turn, or was a moment ago.
func (m *machine) leavesToReboot() bool {
	return m.years != nil && (registry.LeavesToReboot(m.years.reboots[m.id], "") || time.Since(m.turnEnded) < slack)
}

// checkReboot looks at a change of the order to reboot the machine.
func (m *machine) checkReboot(e registry.Event) {
	was := m.years.reboots[m.id]
	if registry.LeavesToReboot(was, "") {
		m.turnEnded = time.Now()
	}
	if m.years.told[was.GetIncarnation()].After(time.Now()) {
		m.years.told[was.GetIncarnation()] = time.Now()
	}
	if delete(m.years.reboots, m.id); e.Deleted {
		m.say("registry: %s is no longer to reboot", m.name)
		return
	}
	is, err := registry.Decode[registry.Reboot](e.Record)
	if err != nil {
		m.broken("the order to reboot %s: %v", m.name, err)
		return
	}
	m.say("registry: %s is in %v %s", m.name, is.Phase, is.Failed)
	switch {
	case is.Failed != "":
		m.years.givenUp[is.OrderedUnixMs] = true
		if m.years.quiet && !m.years.slow {
			m.broken("the reboot of %s is given up, though nothing went wrong: %s", m.name, is.Failed)
		}
	case is.Phase == registry.RebootPhase_REBOOT_DOWN:
		m.years.told[is.Incarnation] = time.Now().Add(time.Hour)
		m.checkDown(is)
	}
	m.years.reboots[m.id] = is
}

// checkDown checks that the machine may be told to reboot now.
func (m *machine) checkDown(order *registry.Reboot) {
	if m.years.givenUp[order.OrderedUnixMs] {
		m.broken("%s is told to reboot, though another machine of that order failed", m.name)
	}
	refuge := false
	for _, other := range m.machines {
		if other == m || m.wasRemoved(other.id) {
			continue
		}
		if r := m.years.reboots[other.id]; r.GetFailed() == "" && r.GetPhase() != registry.RebootPhase_REBOOT_WAITING {
			m.broken("%s is told to reboot, and %s is in %v", m.name, other.name, r.Phase)
		}
		since, silent := m.book.silent[other.id]
		excused := slices.Contains(order.Without, string(other.id)) && !(m.control && other.control)
		if silent && time.Since(since) > m.staleness() && !m.Excuses(exception.RebootWithout, excused) {
			m.broken("%s is told to reboot while %s is missing", m.name, other.name)
		}
		refuge = refuge || other.there() && time.Since(other.booted) > machineLease+slack
	}
	if !m.years.quiet || !refuge || !m.on {
		return
	}
	for _, u := range slices.Sorted(maps.Keys(m.systemd.runs)) {
		if m.systemd.runs[u].alive() {
			m.broken("%s is told to reboot while it runs %s, which could leave", m.name, u)
		}
	}
}
