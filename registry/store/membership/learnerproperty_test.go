package membership_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// changeMachines lets machines join, die, leave and be demoted, while a quorum remains. w is a worker.
func (s *site) changeMachines(random *rand.Rand) {
	was, machines := s.Machines, "w!"
	for i := range 1 + random.IntN(4) {
		machines += fmt.Sprintf(" m%d%s", i+1, []string{"", "", "", "-", "-", "_"}[random.IntN(6)])
	}
	if s.has(machines); !healthy(s.State) {
		s.Machines = was
	}
}

// checkedStep takes a step. A machine gets the keys with its record.
func (s *site) checkedStep() {
	before, _ := count(s.State)
	step := s.step()
	after, _ := count(s.State)
	isForbidden := s.Wanted == 1 || s.KeysConfined
	switch {
	case !healthy(s.State):
		s.t.Fatalf("%s costs the quorum: %+v", step, s.State)
	case step.OfCopy && before != after:
		s.t.Fatalf("%s changes the voters", step)
	case step.Machine == "w":
		s.t.Fatalf("%s, which is a worker", step)
	case step.OfCopy && isForbidden:
		s.t.Fatalf("%s, though no copy is allowed", step)
	}
}

// neverCopied is the state in a cluster whose machines can't keep a copy.
func (s *site) neverCopied() membership.State {
	plain := s.State
	plain.Copy, plain.KeysConfined = nil, true
	plain.Members = slices.DeleteFunc(slices.Clone(s.Members), func(e membership.Member) bool {
		return strings.HasPrefix(string(e.Machine), "copy-")
	})
	return plain
}

func TestACopyCostsTheControlMachinesNothing_Property(t *testing.T) {
	copies, grown := 0, 0
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, s := rand.New(rand.NewPCG(seed, 3)), newSite(t, []int{1, 3, 5}[seed%3])
			s.KeysConfined = seed%7 == 0
			for range 20 {
				had := registry.MachineID(s.Copy.GetMachine())
				s.changeMachines(random)
				for range random.IntN(12) {
					if s.checkedStep(); random.IntN(2) == 0 {
						s.startLearners()
					}
				}
				if random.IntN(2) == 0 {
					continue // the next change interrupts the plan
				}
				members := s.settle()
				if step, _ := membership.Plan(s.neverCopied()); step.Kind != membership.Nothing {
					t.Fatalf("with members %s, the copy blocks: %s", members, step)
				}
				if s.Copy != nil {
					copies++
				} else if s.Records[had] != nil {
					grown++
				}
			}
		})
	}
	if copies < 50 || grown < 20 {
		t.Errorf("only %d copies, and %d promotions of their machines", copies, grown)
	}
}
