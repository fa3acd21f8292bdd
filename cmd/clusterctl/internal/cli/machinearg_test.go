package cli

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

func TestChooseMachine(t *testing.T) {
	machines := []api.Machine{{ID: apitest.M1, Hostname: "m1"}, {ID: apitest.M2, Hostname: "m2"}, {ID: "11112222333344445555666677778888", Hostname: "m3"}}
	for _, tt := range []struct{ give, want, err string }{
		{give: "m2", want: string(apitest.M2)},
		{give: string(apitest.M1), want: string(apitest.M1)},
		{give: "2222", want: string(apitest.M2)},
		{give: "11111111...", want: string(apitest.M1)},
		{give: "1111", err: "means-machines 2"},
		{give: "9", err: "no-machine 9 --full"},
		{give: "...", err: "no-machine-2"},
	} {
		m, err := chooseMachine(machines, "machine cordon", tt.give)
		if tt.err != "" {
			if !golden.Matches(t, err, tt.err) {
				t.Errorf("%s: %v, want an error with %q", tt.give, err, tt.err)
			}
			continue
		}
		if err != nil || string(m.ID) != tt.want {
			t.Errorf("%s: %s, %v, want %s", tt.give, m.ID, err, tt.want)
		}
	}
}

func TestChooseMachines(t *testing.T) {
	machines := []api.Machine{
		{ID: apitest.M1, Hostname: "m1", Metadata: map[string]string{"rack": "7", "disk": "ssd"}},
		{ID: apitest.M2, Hostname: "m2", Metadata: map[string]string{"rack": "8", "disk": "ssd"}},
	}
	for _, tt := range []struct{ give, want string }{
		{"m1", "m1"},
		{"rack=7", "m1"},
		{"disk=ssd,rack>7", "machine drain: no machine meets disk=ssd,rack>7; see clusterctl list-machines"},
		{"disk=ssd rack>7", "m2"},
		{"rack!=7|m1", "m2 m1"},
		{"m2|disk exists|rack=8", "m2 m1"},
		{"rack in 7,8", "m1 m2"},
		{"rack=7 rack!=7", "machine drain: no machine meets rack=7 rack!=7; see clusterctl list-machines"},
		{"m1|m3", "machine drain: no machine m3; see clusterctl list-machines --full"},
		{"rack<b", `machine drain: "rack<b" selects no machines; write a requirement as rack=7, rack!=7, 'disk in ssd,nvme' or 'gpu exists'`},
	} {
		chosen, err := ChooseMachines(machines, "machine drain", strings.Split(tt.give, "|"))
		var names []string
		for _, m := range chosen {
			names = append(names, m.Hostname)
		}
		got := strings.Join(names, " ")
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.give, got, tt.want)
		}
	}
}
