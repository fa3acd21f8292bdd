package whatif

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

func TestSitesWhenMachineAIsLost(t *testing.T) {
	for _, c := range []struct {
		instances, entries, holder string // a letter for each machine
		moves, dark                bool
		want                       string
	}{
		{"ab", "ab", "b", false, false, ""},
		{"ab", "a", "a", false, true, "no ingress machine"},
		{"a", "b", "b", false, true, "no place"},
		{"a", "b", "b", true, false, "units have moved"},
		{"b", "ab", "a", false, false, "floating address"},
		{"b", "ab", "", false, false, "addresses of lost machines"},
		{"", "a", "a", false, false, ""}, // it is dark already
	} {
		var route ingress.RouteState
		var entry ingress.State
		var prospect api.Prospect
		route.Units, route.Ready, entry.Holder.Machine = []unit.Name{"web.service"}, len(c.instances), registry.MachineID(c.holder)
		for _, id := range c.instances {
			var i ingress.InstanceState
			i.Machine, i.Ready = registry.MachineID(id), true
			route.Instances = append(route.Instances, i)
		}
		for _, id := range c.entries {
			var m ingress.Machine
			m.Machine, m.State = registry.MachineID(id), api.StateAlive
			entry.Machines = append(entry.Machines, m)
		}
		if c.moves {
			prospect.Moves = []api.Move{{Unit: "web.service", To: []registry.MachineID{"b"}}}
		}
		got := append(Sites([]ingress.RouteState{route}, entry, []registry.MachineID{"a"}, prospect), Site{})[0]
		if got.Dark != c.dark || !strings.Contains(got.Text, c.want) || (got.Text == "") != (c.want == "") {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestLosesQuorum(t *testing.T) {
	machines := []api.Machine{{ID: "a", Member: true, State: api.StateAlive}, {ID: "b", Member: true, State: api.StateAlive},
		{ID: "c", Member: true, State: api.StateAlive}, {ID: "d", State: api.StateAlive}}
	if LosesQuorum(machines, []registry.MachineID{"a", "d"}) {
		t.Error("two of three members are enough")
	}
	if machines[1].State = api.StateDead; !LosesQuorum(machines, []registry.MachineID{"a"}) {
		t.Error("a dead member was counted")
	}
}
