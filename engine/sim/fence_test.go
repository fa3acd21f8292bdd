package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/unit"
)

const (
	machineLease = 5 * time.Second
	awayLimit    = 15 * time.Minute
	hundredth    = 10 * time.Millisecond // the unit in which a machine counts its uptime
)

// newSwitch makes what fences units, as clusterd does when it starts.
func (m *machine) newSwitch() *fence.Switch {
	s, err := fence.NewOn(m.disk.Load(), "fence", "units", machineLease, awayLimit)
	if err != nil {
		panic(err)
	}
	s.Clock = m.deadlines().Clock
	return s
}

// primary is a model of cluster-lease.service, to which fenced units are bound, and of what
// kills those that it leaves.
type primary struct {
	on    bool
	turns int // how often it was turned on or off
}

// isFenced says whether a unit's drop-in binds it.
func (s *systemd) isFenced(u unit.Name) bool {
	return fence.BindingIn(s.files[u][1]) != fence.Unbound
}

// mayStart says whether a unit may start, for which the primary is started if need be.
func (s *systemd) mayStart(u unit.Name) bool {
	if !s.isFenced(u) {
		return true
	}
	if !s.machine.disk.Load().Has("fence/allowed/" + string(u)) {
		return false
	}
	if s.isGranted(u) {
		return s.mayStartGranted(u)
	}
	if !s.primary.on && s.leftForFenced() >= hundredth {
		s.turn(true)
		s.watchLease()
	}
	return s.primary.on
}

func (s *systemd) turn(on bool) { s.primary = primary{on, s.primary.turns + 1} }

// until is what the agent wrote of how long fenced units may run.
func (s *systemd) until() (hundredths int64) {
	text, err := s.machine.disk.Load().Read("fence/until")
	if err == nil {
		_, err = fmt.Sscan(text, &hundredths)
	}
	if err != nil {
		return 0
	}
	return hundredths
}

func (s *systemd) leftForFenced() time.Duration {
	return time.Duration(s.until())*hundredth - time.Since(s.machine.booted)
}

// watchLease looks again and again whether fenced units may go on.
func (s *systemd) watchLease() {
	left := s.leftForFenced()
	if left < hundredth {
		s.endFenced(false)
		return
	}
	turns := s.primary.turns
	s.after(s.machine.by(min(left, machineLease)), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.off && s.primary.turns == turns {
			s.watchLease()
		}
	})
}

// endFenced carries out what happens when the primary ends.
func (s *systemd) endFenced(atOnce bool) {
	s.turn(false)
	_ = s.machine.disk.Load().Replace("fence/ended", "") // it never fails
	for _, u := range slices.Sorted(maps.Keys(s.runs)) {
		r := s.runs[u]
		if !s.isFenced(u) || s.isGranted(u) || !r.alive() {
			continue
		}
		s.say("%s: %s is ended, as the cluster is out of reach", s.machine.name, u)
		r.interrupt()
		if atOnce {
			s.becomes(u, r, "failed")
			continue
		}
		if r.active != "deactivating" {
			s.becomes(u, r, "deactivating")
		}
		takes := min(s.dice(s.machine.name+string(u)+" end").upTo(2*machineLease), machineLease) // then it is killed
		s.after(s.machine.by(takes), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if !s.off && r.alive() {
				s.becomes(u, r, "inactive")
			}
		})
	}
	_ = s.machine.disk.Load().Remove("fence/atonce") // usually there is none
}

// interrupt notes that a run is ended by force. As in systemd, that fails a start which waits for its end.
func (r *running) interrupt() {
	if r.next != nil {
		r.next.active = "failed"
		shut(r.next.started)
	}
	r.next, r.heard = nil, true
}

// killNow ends what runs of units without asking systemd, and returns which were running.
func (s *systemd) killNow(ctx context.Context, names ...unit.Name) (ran []unit.Name, err error) {
	err = s.ask(ctx, &question{who: s.machine.name, text: fmt.Sprint("kill ", names), fate: func(q *question) {
		s.after(s.dice(q.who+q.text).upTo(time.Millisecond), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.off {
				return // ctx ends with the machine
			}
			for _, name := range names {
				r := s.runs[name]
				switch {
				case name == fence.Service && s.primary.on:
					ran = append(ran, name)
					s.endFenced(true)
				case r != nil && r.alive():
					ran = append(ran, name)
					r.interrupt()
					s.becomes(name, r, "failed")
				}
			}
			q.answered <- nil
		})
	}})
	if err != nil {
		return nil, err
	}
	return ran, nil
}

// fencedWithin is how long a machine may take to end its fenced units: its lease, and then their stop.
const fencedWithin = 2*machineLease + slack

// asksForOneCopy reads the operator's file, since the product may have failed to write the drop-in.
// All volumes that volumesIn finds are replicated.
func asksForOneCopy(file string) bool {
	return strings.Contains(file, "Fencing=lease") || strings.Contains(file, "Fencing=manual") || len(volumesIn(file)) > 0
}

// onlyCopy checks that a unit which must never run twice at once has only one copy.
func (s *systemd) onlyCopy(u unit.Name) {
	if !asksForOneCopy(s.runs[u].file) {
		return
	}
	for _, m := range s.machines {
		if m == s.machine || m.systemd == nil {
			continue
		}
		switch r := m.systemd.runs[u]; {
		case r == nil || !r.alive():
		case s.Excuses(exception.FrozenCopy, r.frozen):
		case s.Excuses(exception.CloneOverlap, m.rivalled.within(fencedWithin)):
		default:
			s.broken("%s starts %s, which is to run only once, while %s runs it", s.machine.name, u, m.name)
		}
	}
}
