package whatif

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

func TestSitesWhenMachineAIsLost(t *testing.T) {
	for _, c := range []struct {
		instances, entries, primary string // a letter for each machine
		moves, dark                 bool
		want                        string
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
		route.Units, route.Ready, entry.Holder.Machine = []unit.Name{"web.service"}, len(c.instances), registry.MachineID(c.primary)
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
		got := append(Sites([]ingress.RouteState{route}, entry, machinecalls.Loss{Machines: []api.MachineName{{Machine: "a"}}}, prospect), Site{})[0]
		if got.Dark != c.dark || !strings.Contains(got.Text, c.want) || (got.Text == "") != (c.want == "") {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestSitesWithoutAQuorum(t *testing.T) {
	var instance ingress.InstanceState
	instance.Unit, instance.Machine, instance.Ready = "web.service", "b", true
	var route ingress.RouteState
	route.Ready, route.Instances = 1, []ingress.InstanceState{instance}
	var entry ingress.Machine
	entry.Machine, entry.State = "b", api.StateAlive
	for stops, dark := range map[unit.Name]bool{"web.service": true, unit.IngressAddress: true, "other.service": false} {
		loss := machinecalls.Loss{Machines: []api.MachineName{{Machine: "a"}}, Frozen: true, Stops: []machinecalls.LossStop{{Unit: stops}}}
		got := Sites([]ingress.RouteState{route}, ingress.State{Machines: []ingress.Machine{entry}}, loss, api.Prospect{})
		if append(got, Site{})[0].Dark != dark {
			t.Errorf("%s stops: got %+v", stops, got)
		}
	}
}
