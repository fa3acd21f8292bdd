package placement

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestAPrimaryPrefersTheOnlyControlMachine(t *testing.T) {
	const pair = `machine m1 volume-pool=btrfs clusterd.control=yes
		machine m2 volume-pool=btrfs
		unit busy.service on m1 port 80
		`
	for _, test := range []struct {
		name, more, options string
		want                registry.MachineID
	}{
		{"though it is busier", "", "Copies=2", "m1"},
		{"with the unit that leads its group", "unit app.service prefers disk=ssd requires db.service", "Copies=2", "m1"},
		{"not without a standby", "", "Copies=1", "m2"},
		{"Prefer= comes first", "", "Copies=2\nPrefer=hostname=m2", "m2"},
		{"it is no requirement", "", "Copies=2\nConflicts=busy.service", "m2"},
		{"not if both are control machines", "machine m2 volume-pool=btrfs clusterd.control=yes", "Copies=2", "m2"},
		{"not in a larger cluster", "machine m3 volume-pool=btrfs\nunit x.service on m3", "Copies=2", "m2"},
	} {
		loaded, err := container.Load("db.service", []byte("[Container]\nImage=busybox\nVolume=rows:/d\n[X-Cluster]\n"+test.options+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		options, err := loaded.File.Options("db.service")
		if err != nil {
			t.Fatal(err)
		}
		options.Fencing = unit.FencingNone // these machines promise none
		c := cluster(t, pair+test.more)
		c.SetUnit(Unit{Name: "db.service", Options: options, Wanted: true})
		if d := c.Plan([]unit.Name{"db.service"})[0]; len(d.On) != 1 || d.On[0] != test.want {
			t.Errorf("%s: %+v, want it on %s", test.name, d, test.want)
		}
	}
}
