package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestOneMachineHasAnAddress renames and moves a unit with a floating address. The rule: no two
// runs with that address overlap. With Fencing=lease everything goes wrong meanwhile.
//
//test:norace it simulates many clusters
func TestOneMachineHasAnAddress(t *testing.T) {
	simulation((*world).liveWithAnAddress, 1200, 208370, 219561, 73000181).Run(t)
}

const (
	floatingKind, strictKind = "flo", "str"
	floatingText             = "[Service]\nExecStart=/bin/serve\n[X-Cluster]\nAddress=192.0.2.53/24\n"
)

func (w *world) liveWithAnAddress() {
	w.floats = true
	w.found()
	r := w.dice("operator")
	kind, last := pick(r, floatingKind, strictKind), unit.Name("")
	rename := func() {
		if last != "" && w.unitNow(last).File == "" {
			return // the registry has not taken it yet
		} else if last != "" {
			w.order("destroy", last, func(next *registry.Unit, _ string) string { next.Target = registry.Target_GONE; return "" })
		}
		last = unit.Name(fmt.Sprintf("%s%d.service", kind, len(w.names)+1))
		w.names = append(w.names, last)
		w.submit(last)
	}
	rename()
	for range r.IntN(10) {
		to := pick(r, w.machines...)
		w.after(r.upTo(2*time.Minute), pick(r, rename, func() { w.move(last, to) }))
	}
	if kind == strictKind {
		w.suffer(2 * time.Minute)
	} else {
		w.run(2 * time.Minute)
	}
	w.after(30*time.Second, func() { // a machine whose clusterd was stopped keeps the address for AwayLimit=
		if w.diedWhileAway() {
			w.confirmDead()
		}
	})
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
	}
}

// takesAddress is told of each start.
func (s *systemd) takesAddress(u unit.Name, r *running) {
	if !strings.Contains(r.file, floatingText) {
		return
	}
	for _, m := range s.machines {
		if m == s.machine || m.systemd == nil {
			continue
		}
		for _, name := range s.names {
			if other := m.systemd.runs[name]; other != nil && other.alive() && strings.Contains(other.file, floatingText) {
				s.broken("%s starts %s, and %s has its address on %s", s.machine.name, u, name, m.name)
			}
		}
	}
}
