package sim

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// trouble is what goes wrong with calls: one in so many; 0: none does.
type trouble struct {
	lose, delay, repeat, crash int
}

// mishap is something that happens to a machine, or to all, and ends by itself.
type mishap struct {
	text string
	do   func(w *world, m *machine)
}

var mishaps = []mishap{
	{"power cut", func(w *world, m *machine) {
		if m.on {
			m.powerOff()
			w.after(w.dice("power").upTo(90*time.Second), m.boot)
		}
	}},
	{"partition", func(w *world, m *machine) {
		if !m.cut {
			w.say("%s is cut off", m.name)
			m.cut = true
			w.spread()
			w.after(w.dice("cut").upTo(60*time.Second), m.heal)
		}
	}},
	{"stall", func(w *world, m *machine) {
		if !m.stalled {
			w.say("what %s and the registry send each other waits on its way", m.name)
			m.stalled = true
			w.after(w.dice("stall").upTo(20*time.Second), m.flow)
		}
	}},
	{"restart", func(_ *world, m *machine) { m.restart() }},
	{"deaf systemd", func(w *world, m *machine) {
		if m.on {
			d := w.dice("deaf").upTo(40 * time.Second)
			w.say("%s: systemd is busy for %v", m.name, d.Round(time.Second))
			m.systemd.busy = time.Now().Add(d)
		}
	}},
	{"no quorum", func(w *world, _ *machine) {
		if !w.leaderless {
			w.say("registry: no leader")
			w.leaderless = true
			w.store.Cut()
			w.after(w.dice("quorum").upTo(20*time.Second), w.elect)
		}
	}},
	{"full registry", func(w *world, _ *machine) {
		if !w.full {
			w.say("registry: no space")
			w.full = true
			w.after(w.dice("full").upTo(30*time.Second), w.space)
		}
	}},
	{"compaction", func(w *world, _ *machine) {
		w.say("registry: compacted")
		w.compact()
	}},
	{"wrong gossip", func(w *world, _ *machine) {
		if !w.lying {
			w.say("gossip: all are dead")
			w.lying = true
			w.spread()
			w.after(w.dice("lies").upTo(30*time.Second), w.truth)
		}
	}},
	{"drain", func(w *world, m *machine) {
		w.settings("drain", m, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
		w.after(w.dice("drain").upTo(60*time.Second), m.restore)
	}},
	{"move", func(w *world, m *machine) {
		if len(w.names) > 0 {
			w.move(w.names[w.dice("move").IntN(len(w.names))], m)
		}
	}},
}

func (m *machine) heal() {
	if m.cut {
		m.say("%s is no longer cut off", m.name)
		m.cut = false
		m.spread()
		m.hearOfRestore()
	}
}

// flow delivers all waiting calls, in order.
func (m *machine) flow() {
	if m.stalled {
		m.say("what waited between %s and the registry arrives", m.name)
		m.stalled = false
		if m.years != nil {
			m.years.flowed = time.Now()
		}
		held := m.held
		m.held = nil
		for _, c := range held {
			c.arrive()
		}
	}
}

func (m *machine) restore() {
	m.settings("restore", m, &registry.Settings{Version: registry.RecordVersion})
}

func (w *world) elect() {
	if w.leaderless {
		w.say("registry: has a leader")
		w.leaderless = false
		w.store.Heal()
	}
}

func (w *world) space() {
	if w.full {
		w.say("registry: has space")
		w.full = false
	}
}

func (w *world) truth() {
	if w.lying {
		w.say("gossip: is right again")
		w.lying = false
		w.spread()
	}
}

// suffer makes things go wrong for d, of a few kinds that the seed chose, and then ends all
// that.
func (w *world) suffer(d time.Duration) {
	r := w.dice("trouble")
	w.trouble = trouble{lose: pick(r, 0, 0, 50, 500), delay: pick(r, 0, 0, 20, 200), repeat: pick(r, 0, 0, 50), crash: pick(r, 0, 0, 100, 1000)}
	if w.years != nil {
		w.years.late = w.trouble.delay > 0
	}
	kinds := 1 + r.IntN(1<<len(mishaps)-1)
	every := r.upTo(d / 2)
	for end := time.Now().Add(d); time.Now().Before(end) && !w.endless; {
		w.run(min(r.upTo(every+time.Second), time.Until(end)))
		if kind := r.IntN(len(mishaps)); kinds>>kind&1 == 1 {
			mishaps[kind].do(w, w.machines[r.IntN(len(w.machines))])
		}
	}
	w.recover()
}

// recover ends all that is wrong, except that one machine may stay without power.
func (w *world) recover() {
	w.say("nothing goes wrong from now on")
	w.trouble = trouble{}
	w.elect()
	w.space()
	w.truth()
	if r := w.dice("dead"); r.sometimes(4) {
		w.dead = pick(r, w.machines...)
		if w.dead.on {
			w.dead.powerOff()
		}
	}
	for _, m := range w.machines {
		m.heal()
		m.flow()
		m.restore()
		if m.on {
			m.systemd.busy, w.unstuck = time.Time{}, latest(w.unstuck, m.systemd.free)
		}
		m.boot()
	}
}
