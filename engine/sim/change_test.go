package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestMachinesChange lets machines go through what they do over the years, in two minutes.
// Its seeds are its own: a new event in TestCluster would change the story of each seed
// there.
//
//test:norace it simulates many clusters
func TestMachinesChange(t *testing.T) {
	simulation((*world).liveAndChange, 1200,
		100155, 200473, 200555, 200592, 202238, 203188, 209251, 210066, 217314, 771231662).Run(t)
}

// years is what the rules know of changes of machines.
type years struct {
	quiet   bool      // nothing else goes wrong, so that more is promised
	slow    bool      // something took so long that reboots may have been given up
	late    bool      // calls may be delayed
	flowed  time.Time // when calls that were held last arrived
	pending int       // changes that have not ended
	reboots map[registry.MachineID]*registry.Reboot
	told    map[string]time.Time // until when a boot was told to end, by its id
	givenUp map[int64]bool       // orders to reboot, by when they were given
	owed    []string             // boots that an operator wants ended
	removed map[registry.MachineID]bool
	clones  []*machine
}

func newYears(quiet bool) *years {
	return &years{
		quiet: quiet, reboots: map[registry.MachineID]*registry.Reboot{}, told: map[string]time.Time{},
		givenUp: map[int64]bool{}, removed: map[registry.MachineID]bool{},
	}
}

// changesWithDisk are those in which a machine keeps its data.
var changesWithDisk = []mishap{
	{"address", func(_ *world, m *machine) { m.readdress() }},
	{"reboots", func(w *world, _ *machine) { w.orderReboots() }},
	{"window", func(_ *world, m *machine) { m.needReboot() }},
}

var changes = slices.Concat(changesWithDisk, []mishap{
	{"empty disk", func(_ *world, m *machine) { m.loseDisk() }},
	{"clone", func(_ *world, m *machine) { m.beCloned() }},
})

func (w *world) liveAndChange() {
	r := w.dice("changes")
	w.years = newYears(r.sometimes(2))
	defer func() {
		for _, c := range w.years.clones {
			c.crash()
		}
	}()
	w.found()
	for _, m := range w.machines {
		m.enlist()
	}
	for i := range 2 + r.IntN(4) {
		u := unit.Name(fmt.Sprintf("%s%d.service", pick(r, "web", "web", "job", "one"), i+1))
		w.after(r.upTo(time.Minute), func() {
			w.names = append(w.names, u)
			w.submit(u)
		})
	}
	kinds := 1 + r.IntN(1<<len(changes)-1)
	for range 4 + r.IntN(12) {
		if kind, m := r.IntN(len(changes)), pick(r, w.machines...); kinds>>kind&1 == 1 {
			w.after(r.upTo(2*time.Minute), func() { changes[kind].do(w, m) })
		}
	}
	if w.years.quiet {
		w.run(2 * time.Minute)
	} else {
		for range r.IntN(8) {
			w.after(r.upTo(2*time.Minute), func() { w.command(w.dice("command")) })
		}
		w.suffer(2 * time.Minute)
	}
	for end := time.Now().Add(10 * rebootLimit); w.changing() && !w.endless; w.run(time.Second) {
		if time.Now().After(end) {
			w.broken("machines never stop changing: %v", w.years.reboots)
			return
		}
	}
	w.confirmFormerAddresses()
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
		w.changesSettled()
	}
}

// confirmFormerAddresses follows the advice of machines that lost their power while clusterd was stopped, and
// then got another address. They would wait for AwayLimit=, which outlasts the story.
func (w *world) confirmFormerAddresses() {
	waits := func(m *machine) bool {
		known, _ := registry.Decode[registry.Machine](w.latest[registry.MachineKey(m.id)])
		mark, isAway := w.latest[registry.AwayKey(m.id)]
		away, _ := registry.Decode[registry.Away](mark)
		return isAway && !away.GetShutdown() && known.GetAddress() != m.record().Address
	}
	for _, m := range w.machines {
		if !waits(m) {
			continue
		}
		w.run(30 * time.Second) // without a fenced unit, it registers by itself
		if waits(m) {
			w.confirmDeathOf(m)
		}
	}
}

// meanwhile continues a change after a while.
func (w *world) meanwhile(d time.Duration, do func()) {
	w.years.pending++
	w.after(d, func() {
		w.years.pending--
		do()
	})
}

func (w *world) changing() bool {
	for _, r := range w.years.reboots {
		if r.Failed == "" {
			return true
		}
	}
	return w.years.pending > 0
}

// enlist tells the registry of a control machine.
func (m *machine) enlist() {
	if m.control {
		m.write(func() {}, func() []registry.Op {
			return []registry.Op{{Key: registry.MemberKey(m.id), Value: registry.Encode(&registry.Member{Promoted: true})}}
		})
	}
}

// record is what the machine says of itself.
func (m *machine) record() *registry.Machine {
	r := &registry.Machine{Hostname: m.name, Address: fmt.Sprint("10.0.0.", m.moves+1), MemoryBytes: m.memoryBytes}
	if m.disks > 0 {
		r.CertificateSha256 = fmt.Sprint("of disk ", m.disks+1)
	}
	return r
}

const (
	addressSettles = 200 * time.Millisecond // until clusterd believes a new address
	addressKnown   = 2 * time.Second        // until the registry has it, when all is well
)

// readdress gives the machine another address. Nothing more leaves from the old one or arrives
// there, but what was sent from it may still be on its way.
func (m *machine) readdress() {
	m.moves++
	m.say("%s gets the address %s", m.name, m.record().Address)
	c, boot, moves := m.run, m.boots, m.moves
	if c == nil {
		return
	}
	m.meanwhile(addressSettles, func() {
		if m.run == c {
			c.handsOver = true
			m.beginAgain(agent.ErrHandover)
		}
	})
	_, silent := m.book.silent[m.id]
	within := addressKnown
	if m.control {
		within += 2 * time.Second // for which an engine tries to resign
	}
	m.meanwhile(within, func() {
		if m.years.quiet && !silent && m.on && !m.stopping && m.boots == boot && m.moves == moves {
			m.checkRecord(fmt.Sprint(within, " after it got another address"))
		}
	})
}

func (m *machine) checkRecord(when string) {
	known, err := registry.Decode[registry.Machine](m.latest[registry.MachineKey(m.id)])
	if is := m.record(); err != nil || known.Address != is.Address || known.CertificateSha256 != is.CertificateSha256 {
		m.broken("%s is %v, and %s the registry has: %v", m.name, is, when, known)
	}
}

// loseDisk brings the machine back with its id and nothing else. An operator removes it, and
// joins it again.
func (m *machine) loseDisk() {
	if m.empty {
		return
	}
	if m.on {
		m.powerOff()
	}
	m.say("%s has an empty disk", m.name)
	m.empty, m.years.slow = true, true
	m.disks++
	m.meanwhile(m.dice("disk").upTo(40*time.Second), m.remove)
}

// remove is clusterctl machine remove, which refuses a machine that is alive.
func (m *machine) remove() {
	ops := []registry.Op{{Key: registry.RemovedKey(m.id), Value: registry.Encode(&registry.Removed{Who: "operator"})}}
	for _, key := range []func(registry.MachineID) string{registry.MachineKey, registry.SettingsKey, registry.AwayKey, registry.RebootKey, registry.MemberKey} {
		ops = append(ops, registry.Op{Delete: registry.Single(key(m.id))})
	}
	if leader, err := registry.Decode[registry.Leader](m.latest[registry.LeaderKey]); err == nil && leader.Machine == string(m.id) {
		ops = append(ops, registry.Op{Delete: registry.Single(registry.LeaderKey)})
	}
	if _, err := m.commit([]registry.Precondition{{Key: registry.AliveKey(m.id)}}, ops); err != nil {
		m.meanwhile(time.Second, m.remove)
		return
	}
	m.say("operator: remove %s", m.name)
	m.years.removed[m.id], m.book.counted = true, time.Now()
	r := m.dice("join")
	m.meanwhile(r.upTo(pick(r, 10*time.Millisecond, 20*time.Second)), m.join) // soon after, by join --replace
}

func (m *machine) join() {
	if _, err := m.commit(nil, []registry.Op{{Delete: registry.Single(registry.RemovedKey(m.id))}}); err != nil {
		m.meanwhile(time.Second, m.join)
		return
	}
	m.say("%s joins again", m.name)
	m.empty = false
	m.enlist()
	m.boot()
}

// wasRemoved says that the registry has not heard of a machine since it was removed.
func (w *world) wasRemoved(id registry.MachineID) bool { return w.years != nil && w.years.removed[id] }

// checkChange looks at a change of the registry for what machines' changes promise.
func (w *world) checkChange(e registry.Event) {
	for _, m := range w.machines {
		undisturbed := w.years.quiet && m.on && !m.stopping
		switch e.Key {
		case registry.MachineKey(m.id):
			if !e.Deleted && w.years.removed[m.id] {
				// What the engine decided before may still be written.
				w.years.removed[m.id], w.book.counted, w.book.drained[m.id] = false, time.Now(), latest(w.book.drained[m.id], time.Now())
			}
		case registry.AliveKey(m.id):
			if e.Deleted && undisturbed && time.Since(m.booted) > machineLease+slack {
				w.broken("%s loses its lease, though nothing went wrong", m.name)
			}
			m.checkIdentity(e)
		case registry.AwayKey(m.id):
			if !e.Deleted && undisturbed {
				w.broken("%s is marked away, though it is there", m.name)
			}
		case registry.RebootKey(m.id):
			m.checkReboot(e)
		}
	}
}

// changesSettled looks at a cluster whose machines have stopped changing.
func (w *world) changesSettled() {
	for _, m := range w.machines {
		if m.on {
			m.checkRecord("in the end")
		}
		for _, boot := range w.years.owed {
			if w.years.quiet && !w.years.slow && boot == m.incarnation() {
				w.broken("%s was to be rebooted, and never was", m.name)
			}
		}
		if r := w.years.reboots[m.id]; r != nil && m.on && r.Incarnation != m.incarnation() {
			w.broken("%s is back, and the registry still has: %v", m.name, r)
		}
	}
}
