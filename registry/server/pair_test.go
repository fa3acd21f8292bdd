package server

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestPlanWarnsWhereTheEngineWouldPutAPrimary(t *testing.T) {
	const copies = "[X-Cluster]\nCopies=2\nMaxLoss=1min\n"
	barred := func(r *rig) { r.put(registry.GrantKey("shop"), &registry.Grant{WorkersOnly: true}) }
	for _, test := range []struct {
		name, options string
		to            registry.MachineID // empty: the engine doesn't answer
		prepare       func(*rig)
		warns         bool
	}{
		{"on the control machine", copies, machineA, nil, false},
		{"pushed off it", copies, machineB, nil, true},
		{"a preference that can't be met", copies + "Prefer=hostname=beta\n", machineA, nil, false},
		{"a preference and no answer", copies + "Prefer=hostname=beta\n", "", nil, true},
		{"no answer", copies, "", nil, false},
		{"a grant that a simulation doesn't know", copies, machineA, barred, true},
		{"no standby", "", machineB, nil, false},
		{"manual fencing", copies + "Fencing=manual\n", machineB, nil, false},
		{"the data decides", copies, machineB, func(r *rig) { r.heldBy(machineA, "pgdata") }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			r.machine(machineB, "beta", r.tcp)
			must(t, r.cache.Fresh(r.ctx))
			for _, id := range []registry.MachineID{machineA, machineB} {
				m := registry.Lookup[registry.Machine](r.cache.View(), registry.MachineKey(id))
				m.Facts = map[string]string{registry.FactPool: registry.PoolBtrfs, "hostname": m.Hostname}
				r.put(registry.MachineKey(id), m)
			}
			r.put(registry.MemberKey(machineA), &registry.Member{EtcdId: 1, Promoted: true})
			r.control.Foresee = func(_ context.Context, f api.Foreseen) (p api.Prospect, err error) {
				if test.to == "" {
					return p, registry.ErrNoAnswer
				}
				if len(f.Add) != 2 {
					t.Errorf("%d units are simulated, though both compete for room", len(f.Add))
				}
				for _, u := range f.Add {
					p.Moves = append(p.Moves, api.Move{Unit: u.Name, To: []registry.MachineID{test.to}})
				}
				return p, nil
			}
			r.reconfigure()
			if test.prepare != nil {
				test.prepare(r)
			}
			request, web := releaseOf("db.service", withPgdata+test.options), releaseOf("web.service", confinedBase)
			request.Units = append(request.Units, web.Units...)
			maps.Copy(request.Files, web.Files)
			said := r.foreseen(r.client, request)
			if strings.Contains(said, "stop when the standby alpha is down") != test.warns {
				t.Errorf("the plan says %q; want a warning: %t", said, test.warns)
			}
		})
	}
}
