package volumecmd

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

func TestMoveAndDrainWarnOfAPrimaryOnTheSecondMachine(t *testing.T) {
	for _, test := range []struct {
		name     string
		machines string // the volume goes from the first to the second; * votes, - has no pool
		copies   int
		option   string
		warns    bool
	}{
		{"off the control machine", "m1* m2", 2, "", true},
		{"beside a machine without a pool", "m1* m2 m3-", 2, "", true},
		{"onto the control machine", "m1 m2*", 2, "", false},
		{"both vote, so nothing gets worse", "m1* m2*", 2, "", false},
		{"three control machines", "m1* m2* m3*", 2, "", false},
		{"the control machine is no standby", "m1 m2 m3*-", 2, "", false},
		{"no standby", "m1* m2", 1, "", false},
		{"manual fencing", "m1* m2", 2, "Fencing=manual", false},
	} {
		c := newControl(t)
		c.program.Stderr = &c.printed
		var machines []api.Machine
		for word := range strings.FieldsSeq(test.machines) {
			m := api.Machine{ID: registry.MachineID(word[:2]), Hostname: word[:2], Member: strings.Contains(word, "*")}
			if !strings.Contains(word, "-") {
				m.Facts = map[string]string{registry.FactPool: registry.PoolBtrfs}
			}
			machines = append(machines, m)
		}
		r := &api.Replication{Dataset: "d", Volumes: []string{"rows", "wal"}, Wanted: test.copies}
		users := []unit.Name{"db.service"}
		volumes := []api.Volume{{Name: "rows", Machine: "m1", Units: users, Replication: r}, {Name: "wal", Machine: "m1", Units: users, Replication: r}}
		c.has(volumes)
		text := []byte("[Container]\nImage=busybox\nVolume=rows:/d\n" +
			"[X-Cluster]\nCopies=2\nMaxLoss=1min\n" + test.option + "\n")
		answer(c, rpc.Of(api.MachinesCall), func(string, api.None) api.Machines { return api.Machines{Machines: machines} })
		answer(c, rpc.Of(api.UnitCall), func(string, api.None) api.Unit { return api.Unit{Hash: unit.HashOf(text)} })
		c.mux.HandleFunc("/clusterd/v1"+api.FileCall.Path, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(text) })
		check := func(verb string, warns bool) {
			said := c.printed.String()
			n := strings.Count(said, "the units of rows, wal stop when the standby m1 is down")
			if n > 1 || (n == 1) != warns {
				t.Errorf("%s: %s says %q; want one warning: %t", test.name, verb, said, warns)
			}
			c.printed.Reset()
		}

		move := volumeMove{p: c.program, client: c.client, dryRun: true, to: machines[1], names: r.Volumes}
		if err := move.handOver(t.Context(), volumes); err != nil {
			t.Fatal(err)
		}
		check("move", test.warns)
		whatif.NoteDrainedPrimaries(t.Context(), c.program, c.client, machines[:1])
		check("a drain", test.warns)
		whatif.NoteDrainedPrimaries(t.Context(), c.program, c.client, machines[1:])
		check("a drain of the standby", false)
		whatif.NoteDrainedPrimaries(t.Context(), c.program, c.client, machines)
		check("a drain of all", false)
	}
}
