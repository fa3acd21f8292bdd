package inspect

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

func TestUnitRows(t *testing.T) {
	units := []api.Unit{
		{Name: "b.service", Known: true, Target: "launched", States: []api.UnitState{apitest.State(apitest.M2, "launched", "active", "running", 3), apitest.State(apitest.M1, "", "active", "running", 0)}},
		{Name: "a.service", Known: true, Target: "launched", Pending: &api.Pending{Text: "no\tmachine\x1b fits"}},
		{Name: "c.service", Known: true, Target: "inactive"},
		{Name: "d.service", Known: true, Target: "loaded", States: []api.UnitState{apitest.With(apitest.State(apitest.M1, "loaded", "", "", 0), func(s *api.UnitState) { s.MachineIs = "away" })}},
		{Name: "e.service", Known: true, Target: "launched", Pending: &api.Pending{Text: "it should leave m1, but no machine fits"}, States: []api.UnitState{apitest.State(apitest.M1, "launched", "active", "running", 3)}},
	}
	var out strings.Builder
	flags := &output.TableFlags{Output: "table", Fields: []string{"unit", "machine", "active", "sub"}}
	if err := output.PrintList(&out, flags, unitColumns, unitRows(units, false), units); err != nil {
		t.Fatal(err)
	}
	want := `UNIT       MACHINE               ACTIVE  SUB
a.service  -                     -       pending (no machine  fits)
b.service  11111111.../10.0.0.1  active  running (unclaimed)
b.service  22222222.../10.0.0.1  active  running
d.service  11111111.../10.0.0.1  -       assigned (machine away)
e.service  11111111.../10.0.0.1  active  running (pending: it should leave m1, but no machine fits)
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

// TestListShowsWhoWaitsForItsTurn: halfway through an update, those with the old version stand out.
func TestListShowsWhoWaitsForItsTurn(t *testing.T) {
	u := api.Unit{Name: "web@2.service", Known: true, Target: "launched", Generation: 3, Rollout: &api.Rollout{Generation: 3}}
	for generation, want := range map[uint64]string{2: "running (waits for its turn)", 3: "running"} {
		s := apitest.With(apitest.State(apitest.M1, "launched", "active", "running", generation), func(s *api.UnitState) { s.Generation = generation })
		if got := (unitRow{Unit: u, State: &s}).sub(); got != want {
			t.Errorf("with version %d: got %q, want %q", generation, got, want)
		}
	}
}

func TestUnitSaysThatItWaitsToStop(t *testing.T) {
	s := apitest.State(apitest.M1, "launched", "active", "running", 3)
	for target, waits := range map[string]bool{"loaded": true, "gone": true, "launched": false} {
		u := api.Unit{Name: "db.service", Known: true, Target: target, Generation: 4}
		for _, text := range []string{unitRow{Unit: u, State: &s}.sub(), ofCluster(u, s)} {
			if strings.Contains(text, "its turn") != waits {
				t.Errorf("%s: got %q", target, text)
			}
		}
	}
}
