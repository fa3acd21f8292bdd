package placement

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestServicesWithOneRoutePortAreKeptApart(t *testing.T) {
	const (
		both    = "machine m1 zone=a\nmachine m2\n"
		onlyOne = "machine m1 zone=a\n"
	)
	for _, tt := range []struct {
		name, machines, other, own string
		want                       []registry.MachineID
	}{
		{"another machine is free", both, "y.service on m1 routed 80", "routed 80", []registry.MachineID{"m2"}},
		{"the port is published", both, "y.service on m1 port 80", "routed 80", []registry.MachineID{"m2"}},
		{"it publishes the port", both, "y.service on m1 routed 80", "port 80", []registry.MachineID{"m2"}},
		{"another port", both, "y.service on m1 routed 81", "routed 80", []registry.MachineID{"m1"}},
		{"released units may share", onlyOne, "y.service on m1 routed 80", "routed 80", []registry.MachineID{"m1"}},
		{"its own program listens", onlyOne, "y.service on m1 routed 80", "listens 80", nil},
		{"the other's program listens", onlyOne, "y.service on m1 listens 80", "routed 80", nil},
		{"a socket listens for it", onlyOne, "x.socket on m1 port 80", "listens 80", []registry.MachineID{"m1"}},
	} {
		c := cluster(t, tt.machines+"unit "+tt.other+"\nunit x.service prefers zone=a "+tt.own)
		d := c.Plan([]unit.Name{"x.service"})[0]
		if !slices.Equal(d.On, tt.want) {
			t.Errorf("%s: on %v, want %v", tt.name, d.On, tt.want)
		}
		if tt.want == nil && (len(d.Refusals) == 0 || d.Refusals[0].Rule != RulePorts) {
			t.Errorf("%s: refused for %v, want the port", tt.name, d.Refusals)
		}
	}
}

func TestStandbyNeedsItsRoutePort(t *testing.T) {
	c := withStandby(t, "unit db.service on m1 up has data listens 80\nunit x.service on m2 routed 80")
	if c.RefusesCopy([]string{"data"}, "m2") == "" {
		t.Error("m2 counts as a standby, although the unit could not listen there")
	}
}

func TestDrainForeseesASharedRoutePort(t *testing.T) {
	c := cluster(t, "machine m1\nmachine m2\nunit x.service on m1 up routed 80\nunit y.service on m2 up routed 80")
	moves := c.Simulate(Scenario{Drain: []registry.MachineID{"m1"}}).Moves
	if len(moves) != 1 || moves[0].SharedPort != "y.service also uses port 80/tcp of m2" {
		t.Errorf("got %+v", moves)
	}
}
