package faults

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Kind is a way in which a machine can fail.
type Kind string

// The kinds of faults. The first five take a machine away from the cluster; what
// runs there may then be started elsewhere. The others are not a reason to touch a unit.
const (
	Power     Kind = "is without power"
	Partition Kind = "is cut off"
	Deaf      Kind = "hears nothing"
	Mute      Kind = "is not heard"
	Pause     Kind = "stands still"

	Kill    Kind = "has its clusterd killed again and again"
	Restart Kind = "has its clusterd restarted"
	Stuck   Kind = "has a systemd that does not answer"
	Full    Kind = "has a full disk"
	Slow    Kind = "is slow to reach"
)

var kinds = []Kind{Power, Partition, Deaf, Mute, Pause, Kill, Restart, Stuck, Full, Slow}

// Fault is one machine's trouble in a round.
type Fault struct {
	Kind    Kind
	Machine string
	For     time.Duration
}

func (f Fault) String() string {
	if f.Kind == Restart {
		return fmt.Sprintf("%s %s", f.Machine, f.Kind)
	}
	return fmt.Sprintf("%s %s for %v", f.Machine, f.Kind, f.For)
}

// leaseLeast is below the time after which a silent machine can count as dead.
const leaseLeast = 3 * time.Second

// Hits says whether units of the machine may be started again because of it.
func (f Fault) Hits() bool {
	switch f.Kind {
	case Power:
		return true
	case Partition, Deaf, Mute, Pause:
		return f.For >= leaseLeast
	}
	return false
}

func (f Fault) splits() bool { return f.Kind == Partition || f.Kind == Deaf || f.Kind == Mute }

// Verb is what an operator does to a unit.
type Verb string

// What operators do. Run starts a unit with a new text, whether it is there or not.
const (
	Run     Verb = "run"
	Stop    Verb = "stop"
	Destroy Verb = "destroy"
	Job     Verb = "do once"
)

// Order is one command of an operator.
type Order struct {
	Verb    Verb
	Unit    string
	Version int // of the text that Run and Job submit
}

func (o Order) String() string {
	if o.Verb == Run {
		return fmt.Sprintf("%s %s v%d", o.Verb, o.Unit, o.Version)
	}
	return fmt.Sprintf("%s %s", o.Verb, o.Unit)
}

// Round is what happens before the cluster is healed and judged.
type Round struct {
	Faults []Fault
	Orders []Order
}

func (r Round) String() string {
	var all []string
	for _, f := range r.Faults {
		all = append(all, f.String())
	}
	return strings.Join(all, ", ")
}

// Hit says whether a fault of the round takes that machine away.
func (r Round) Hit(machine string) (times int) {
	for _, f := range r.Faults {
		if f.Machine == machine && f.Hits() {
			times++
		}
	}
	return times
}

// changing are the units that operators change in the rounds; the rest of the load
// is left alone, and so shows whether something else touches it.
var changing = []string{"f-change-1.service", "f-change-2.service", "f-change-3.service"}

// Plan makes rounds from a seed: equal arguments give equal rounds. The first rounds
// of a longer plan are those of a shorter one.
func Plan(seed uint64, rounds int, machines []string) []Round {
	r := rand.New(rand.NewPCG(seed, 0))
	var all []Round
	for n := range rounds {
		var round Round
		order := r.Perm(len(machines))
		for i := range 1 + r.IntN(5)/3 { // sometimes two at once
			f := Fault{
				Kind:    kinds[r.IntN(len(kinds))],
				Machine: machines[order[i]],
				For:     time.Duration(1+r.IntN(15)) * time.Second,
			}
			if n > 2 && r.IntN(6) == 0 {
				f.For += 30 * time.Second // longer than any timeout
			}
			if i > 0 && f.splits() && round.Faults[0].splits() {
				f.Kind = Kill // a lab has one partition at a time
			}
			round.Faults = append(round.Faults, f)
		}
		for range r.IntN(4) {
			round.Orders = append(round.Orders, Order{
				Verb:    []Verb{Run, Run, Stop, Destroy}[r.IntN(4)],
				Unit:    changing[r.IntN(len(changing))],
				Version: n + 2,
			})
		}
		round.Orders = append(round.Orders, Order{Verb: Job, Unit: fmt.Sprintf("f-job-%d.service", n+1), Version: n + 2})
		all = append(all, round)
	}
	return all
}
