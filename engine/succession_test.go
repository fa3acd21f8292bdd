package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestSuccessorGetsTheDirectory(t *testing.T) {
	const (
		stopped = "unit a.service inactive StateDirectory=d"
		b       = "unit b.service launched StateDirectory=d "
	)
	for _, tt := range []struct {
		name, before, then string
		isOnBoth           bool // a second predecessor has that path on m2
		want               string
	}{
		{name: "it goes there", before: stopped, then: b, want: "m1/b.service m1/load.service []"},
		{
			name: "it is placed early, for a unit that requires it",
			then: b + "\nunit c.service loaded Requires=b.service",
			want: "m1/a.service m1/b.service m1/c.service m1/load.service []",
		},
		{
			name: "it can't go there", before: stopped, then: b + "MachineID=m2",
			want: "m1/load.service m2/b.service [m2/b.service [/var/lib/d]]",
		},
		{
			name: "each machine has its own", before: stopped, then: b + "MachineID=m1", isOnBoth: true,
			want: "m1/b.service m1/load.service []",
		},
		{
			name: "it waits if another successor keeps it", before: stopped,
			then: b + "MachineID=m2\nunit c.service launched StateDirectory=d MachineID=m1",
			want: "m1/c.service m1/load.service []",
		},
	} {
		c := newCarrying(t, twoCurrent, "a.service StateDirectory=d", "load.service")
		if tt.isOnBoth {
			c.put(registry.VolumeKey("m2", "/var/lib/d"), &registry.Volume{Units: []string{"z.service"}, UsedUnixMs: 9})
		}
		c.say(tt.before)
		c.rest()
		c.x.Cluster.SetSuccession("set", placement.Succession{
			Predecessors: []unit.Name{"a.service", "z.service"},
			Successors:   map[unit.Name]bool{"b.service": true, "c.service": true},
		})
		c.say(tt.then)
		places := c.rest()
		if got := strings.TrimSpace(fmt.Sprintln(places, c.fetches)); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
