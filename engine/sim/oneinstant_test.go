package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The shop of these stories stores an order, and then its idempotency key, through two units that no
// setting ties. A key without its order would let a retry be confirmed that stores nothing.
const (
	keysVolume   = "cp2"
	ordersVolume = "cp2-side"
	keysUnit     = keysVolume + ".service"
	ordersUnit   = ordersVolume + ".service"
)

type keyedShop struct{ *callers }

//test:norace it simulates clusters
//test:data confirmed writes
func TestKeysAndOrdersGoBackToOneInstant(t *testing.T) {
	simulation((*world).liveWithKeysAndOrders, 30, 1, 2, 3).Run(t)
}

func (w *world) liveWithKeysAndOrders() {
	l := newLedger(keysVolume, false)
	l.side = untied
	l.wasApart = true
	l.always = true
	l.scripted = true
	l.keepsCalling = true
	w.ledgers = map[string]*ledger{l.kind: l}
	s := keyedShop{w.addCallers(l)}
	defer s.end()
	w.found()
	switch w.seed % 3 {
	case 0: // all is new
		s.start(keysUnit, true)
		s.start(ordersUnit, true)
	case 1: // the option is added
		s.start(keysUnit, false)
		s.start(ordersUnit, false)
		w.run(30 * time.Second)
		s.ordersPrimary().block(15 * time.Second) // so that requests come before the join
		s.start(keysUnit, true)
	case 2: // the second service is added
		s.start(keysUnit, true)
		w.run(30 * time.Second)
		s.start(ordersUnit, true)
	}
	s.awaitConfirmation()
	w.run(w.dice("calm").upTo(10 * time.Second))
	s.loseOrdersPrimary()
	s.awaitConfirmation()
	w.checkConfirmed(l)
}

func (s keyedShop) start(u unit.Name, withOption bool) {
	s.order(submit, u, func(next *registry.Unit, text string) string {
		next.Target = registry.Target_LAUNCHED
		next.Set = "shop"
		if withOption {
			return text
		}
		return strings.Replace(text, " confirm=always", "", 1)
	})
}

// awaitConfirmation wants a new write confirmed without an operator, and only once the volumes are together.
func (s keyedShop) awaitConfirmation() {
	began := time.Now()
	for s.l.confirmedSince(began) == 0 || s.activeRun(ordersUnit) == nil {
		if time.Since(began) > time.Minute {
			s.broken("no write is confirmed: %s", describe(s.datasetNow(keysVolume)))
			return
		}
		s.run(100 * time.Millisecond)
	}
	if keys := s.datasetNow(keysVolume); len(keys.Unjoined) > 0 {
		s.broken("a write is confirmed before %v has joined", keys.Unjoined)
	}
}

func (s keyedShop) ordersPrimary() *machine {
	return s.machineOf(registry.MachineID(s.datasetNow(ordersVolume).Primary))
}

// store has a unit write wherever it runs.
func (s keyedShop) store(u unit.Name, volume string) state {
	for _, m := range s.machines {
		if run := m.systemd.runs[u]; m.on && run != nil && run.alive() {
			m.systemd.writes(u, run, false)
		}
	}
	return s.l.current[volume]
}

// loseOrdersPrimary cuts the power just after a request that gets no answer.
func (s keyedShop) loseOrdersPrimary() {
	order := s.store(ordersUnit, ordersVolume)
	key := s.store(keysUnit, keysVolume)
	s.ordersPrimary().powerOff()
	s.run(45 * time.Second)
	has := func(volume string, n state) bool { return len(s.l.lacks(s.l.current[volume], n)) == 0 }
	if has(keysVolume, key) && !has(ordersVolume, order) {
		s.broken("the key %d has outlived its order %d", key, order)
	}
}
