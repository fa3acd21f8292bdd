package replica

import (
	"testing"
	"time"
)

// pursuits are what a machine may be doing when it is lost.
var pursuits = map[string]func(s *site, id string){
	"nothing":   func(*site, string) {},
	"drained":   func(s *site, id string) { s.machines[id] = Machine{Ready: true, Leaving: true, Drained: true} },
	"rebooting": func(s *site, id string) { s.machines[id] = Machine{Ready: true, Leaving: true} },
	"cordoned":  func(s *site, id string) { s.Fits[id] = Fit{Cordoned: true} },
	"pulling":   func(s *site, id string) { s.Fits[id] = Fit{Image: "db:2"} },
	"in a move": func(s *site, _ string) { s.Dataset.MoveTo = "b" },
}

// change alters a machine, which keeps its drain or its reboot.
func (s *site) change(id string, alter func(*Machine)) {
	m := s.Machine(id)
	alter(&m)
	s.machines[id] = m
}

func die(m *Machine) {
	m.Ready = false
	m.Lost = true
}

func TestLostLastStandbyIsReplacedWhateverItWasDoing(t *testing.T) {
	losses := map[string]func(*site){
		"dies":           func(s *site) { s.change("b", die) },
		"loses its pool": func(s *site) { s.breaks("b") },
		"takes no data":  func(s *site) { s.Reports["a"].Failing = []string{"b"} },
		"falls silent": func(s *site) {
			s.change("b", func(m *Machine) { m.Ready = false })
			s.Reports["a"].Failing = []string{"b"}
		},
	}
	for pursuit, begin := range pursuits {
		for loss, happens := range losses {
			t.Run(pursuit+", and "+loss, func(t *testing.T) {
				s := newProvenSite(t)
				s.Dataset.ConfirmsAlways = true
				begin(s, "b")
				happens(s)
				s.Dataset = Decide(s.State).Dataset
				s.Dataset.MoveTo = ""
				s.after(goneAfter, "a [b c]")
			})
		}
	}
}

func TestPromotedLastStandbyIsReplacedWhateverThePrimaryWasDoing(t *testing.T) {
	for pursuit, begin := range pursuits {
		t.Run(pursuit, func(t *testing.T) {
			s := newProvenSite(t)
			s.Dataset.ConfirmsAlways = true
			begin(s, "a")
			s.change("a", die)
			s.Reports["b"].HearsPrimary = false
			s.after(0, "a [b] electing")
			s.votes("b", 9, 3000)
			s.after(0, "b [a c]")
		})
	}
}

func TestNobodyWaitsForTheReturnOfADrainedStandby(t *testing.T) {
	s := newSite(t)
	s.machines["b"] = Machine{Lost: true}
	s.after(time.Minute, "a [b]")
	s.machines["b"] = Machine{Lost: true, Leaving: true, Drained: true}
	s.after(0, "a [b c]")
}
