package unitstatus

import (
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// UnitStates are the words by which a Tally counts units: systemd's, and unknown for one
// that is assigned to a machine which has not reported it. A unit that couldn't be started
// counts as failed.
func UnitStates() []string {
	return []string{"active", "reloading", "inactive", "failed", "activating", "deactivating", api.Unknown}
}

// CountedState is the one of UnitStates that a unit has on a machine.
func CountedState(s api.UnitState) string {
	// Other waits, as for a volume, may have no end, and only "failed" raises an alert.
	kind := s.Cause().Kind
	endsByItself := kind == registry.KindDependency || kind == registry.KindPull
	switch {
	case endsByItself && s.Active != "active" && s.Active != "failed":
		return "activating"
	case s.Reason != "" && s.Active != "active":
		return "failed"
	case !s.Reported || !slices.Contains(UnitStates(), s.Active):
		return api.Unknown
	}
	return s.Active
}

// MachineStates are the words by which a Tally counts machines.
func MachineStates() []string {
	return []string{api.StateAlive, api.StateSuspect, api.StateSilent, api.StateAway, api.StateDead}
}

// HeldRule is the rule for units that wait although no machine refuses them: everything
// is held because too many machines are missing, or the unit's own file or group is at
// fault.
const HeldRule = "held"

// Counts are how many units and machines there are, by state. A unit counts on each
// machine that has it.
type Counts struct {
	Units     map[string]int // by UnitStates
	Unhealthy int            // units, by their own checks
	Pending   map[string]int // units, by the rule that excludes the most machines
	Machines  map[string]int // by MachineStates
	Cordoned  int            // machines that take no more units, drained ones included
}

// Tally keeps the counts of each machine's units, so that only machines with changes are
// counted again. It is safe for concurrent use.
type Tally struct {
	counting sync.Mutex // one at a time
	machines map[registry.MachineID]onMachine
	pending  map[string]int

	mu      sync.Mutex
	touched map[registry.MachineID]bool
	pended  bool // something changed about units that wait
}

// onMachine is what was counted for one state and incarnation of the machine.
type onMachine struct {
	state, incarnation string
	units              map[string]int
	unhealthy          int
}

// NewTally returns an empty Tally.
func NewTally() *Tally {
	return &Tally{machines: map[registry.MachineID]onMachine{}, touched: map[registry.MachineID]bool{}}
}

// Note notes that records have changed.
func (t *Tally) Note(news registry.Changes) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range news.Events {
		prefix, rest, _ := strings.Cut(e.Key, "/")
		switch prefix + "/" {
		case registry.AssignmentsPrefix, registry.ObservedPrefix:
			m, _, _ := strings.Cut(rest, "/")
			if !t.touched[registry.MachineID(m)] {
				t.touched[registry.MachineID(strings.Clone(m))] = true
			}
		case registry.PendingPrefix:
			t.pended = true
		}
	}
}

// Count counts from the snapshot that current returns, which must include everything noted so far.
func (t *Tally) Count(current func() *status.Snapshot) Counts {
	t.counting.Lock()
	defer t.counting.Unlock()
	t.mu.Lock()
	touched, pended := t.touched, t.pended
	t.touched, t.pended = map[registry.MachineID]bool{}, false
	t.mu.Unlock()

	p := current()
	out := Counts{Units: map[string]int{}, Machines: map[string]int{}}
	for m := range touched {
		t.machines[m] = Of(p).countOn(m)
	}
	for m, on := range t.machines {
		if info := p.Machine(m); info.State != on.state || info.Incarnation != on.incarnation {
			on = Of(p).countOn(m)
			t.machines[m] = on
		}
		if len(on.units) == 0 {
			delete(t.machines, m)
		}
		for state, n := range on.units {
			out.Units[state] += n
		}
		out.Unhealthy += on.unhealthy
	}
	if pended || t.pending == nil {
		t.pending = Of(p).countPending()
	}
	out.Pending = t.pending
	Of(p).countMachines(&out)
	return out
}

func (p Units) countOn(m registry.MachineID) onMachine {
	info := p.Machine(m)
	on := onMachine{state: info.State, incarnation: info.Incarnation, units: map[string]int{}}
	p.walk(registry.Prefix(string(m)+"/"), filter{}, func(_ unit.Name, s api.UnitState) {
		on.units[CountedState(s)]++
		if s.Health == "unhealthy" {
			on.unhealthy++
		}
	})
	return on
}

func (p Units) countPending() map[string]int {
	counts := map[string]int{}
	for rec := range p.View.Range(registry.Prefix(registry.PendingPrefix)) {
		r, err := registry.Decode[registry.Pending](rec)
		if err != nil {
			continue // it is reported elsewhere
		}
		rule, most := HeldRule, -1
		for _, refusal := range r.GetRefusals() {
			if n := len(refusal.GetMachines()) + int(refusal.GetOthers()); n > most {
				rule, most = refusal.GetRule(), n
			}
		}
		counts[rule]++
	}
	return counts
}

func (p Units) countMachines(out *Counts) {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		out.Machines[p.Machine(m).State]++
		if settings := p.Settings(m); settings.GetCordon() || settings.GetDrain() {
			out.Cordoned++
		}
	}
}
