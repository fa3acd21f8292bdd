package overview

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

func running(machine registry.MachineID) api.UnitState {
	s := api.UnitState{Assigned: api.TargetLaunched, Reported: true, Active: "active", Sub: "running"}
	s.Machine = machine
	return s
}

func TestStateOf(t *testing.T) {
	for want, change := range map[State]func(*api.Unit, *api.UnitState){
		{"running", Good}:  func(*api.Unit, *api.UnitState) {},
		{"failed", Bad}:    func(_ *api.Unit, s *api.UnitState) { s.Active = "failed" },
		{"unhealthy", Bad}: func(_ *api.Unit, s *api.UnitState) { s.Health = "unhealthy" },
		{"unknown", Warn}:  func(_ *api.Unit, s *api.UnitState) { s.Active = api.Unknown },
		{"down", Bad}: func(u *api.Unit, s *api.UnitState) {
			s.Active, s.MachineIs = api.Unknown, api.StateDead
			u.States = []api.UnitState{*s}
		},
		{"starting", Busy}: func(_ *api.Unit, s *api.UnitState) { s.Health = "starting" },
		{"stopping", Busy}: func(_ *api.Unit, s *api.UnitState) { s.Assigned = api.TargetGone },
		{"stopped", Idle}:  func(_ *api.Unit, s *api.UnitState) { s.Active, s.Assigned = "inactive", api.TargetLoaded },
		{"finished", Idle}: func(u *api.Unit, s *api.UnitState) { s.Active, u.Finished = "inactive", true },
	} {
		u, s := api.Unit{Name: "a.service", Target: api.TargetLaunched}, running("m")
		change(&u, &s)
		if got := StateOf(&u, &s, time.Now()); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestJobOfATimerIsFinishedUnlessItWasStopped(t *testing.T) {
	ran := time.Now()
	s := api.UnitState{Assigned: api.TargetLoaded, Reported: true, Active: "inactive", Result: "success"}
	s.MainStarted = ran
	for want, changed := range map[string]time.Duration{"finished": -time.Hour, "stopped": time.Second} {
		u := api.Unit{Target: api.TargetLoaded, Changed: ran.Add(changed)}
		if got := StateOf(&u, &s, ran); got.Word != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestStatesOfMachinesDifferInWords(t *testing.T) {
	for want, m := range map[State]api.Machine{
		{"alive", Good}:     {State: api.StateAlive},
		{"degraded", Warn}:  {State: api.StateAlive, DiskPercent: 99},
		{"faulty", Bad}:     {State: api.StateAlive, MemberFault: "its data is damaged"},
		{"dead", Bad}:       {State: api.StateDead},
		{"rebooting", Busy}: {State: api.StateDead, Reboot: &api.Reboot{Phase: api.RebootDown}},
	} {
		if got := StateOfMachine(m); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestLargeClusterListsWhatIsWrong(t *testing.T) {
	const machineCount, each = 2 * MachinesMax, 50
	var machines []api.Machine
	var units []api.Unit
	for m := range machineCount {
		id := registry.MachineID(fmt.Sprintf("%032d", m))
		machines = append(machines, api.Machine{ID: id, Hostname: fmt.Sprintf("m%03d", m), State: api.StateAlive})
		for n := range each {
			units = append(units, api.Unit{Name: unit.Name(fmt.Sprintf("u%03d-%02d.service", m, n)), Set: fmt.Sprintf("s%03d", m), Known: true,
				Target: api.TargetLaunched, States: []api.UnitState{running(id)}})
		}
	}
	last := &units[len(units)-1]
	last.States[0].Active = "failed"
	all := append(units, api.Unit{Name: "v@.service", Template: true})
	o := Of(machines, slices.Values(all), monitorcalls.Acknowledgements{}, time.Now())
	if want := (Counts{{State{"failed", Bad}, 1}, {State{"running", Good}, len(units) - 1}}); !slices.Equal(o.Units, want) {
		t.Errorf("units: got %v, want %v", o.Units, want)
	}
	if len(o.Machines) != MachinesMax || o.MachineCount.Total() != machineCount || len(o.Sets) != SetsMax || o.SetCount != machineCount {
		t.Fatalf("%d of %d machines and %d of %d sets are listed", len(o.Machines), o.MachineCount.Total(), len(o.Sets), o.SetCount)
	}
	if m := o.Machines[MachinesMax-1]; len(m.Listed) != UnitsMax/MachinesMax || m.Listed[0].Unit != last.Name || m.Counts.Total() != each {
		t.Errorf("the last machine lists %v of %v", m.Listed, m.Counts)
	}
	if o.Sets[SetsMax-1].Name != last.Set || o.ProblemCount != 1 || o.Problems[0].Unit != last.Name {
		t.Errorf("the last set is %v, and the problems are %v", o.Sets[SetsMax-1], o.Problems)
	}
}
