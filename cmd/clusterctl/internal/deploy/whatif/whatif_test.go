package whatif

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

func TestProspectLines(t *testing.T) {
	const m3 = registry.MachineID("33333333222233334444555566667777")
	prospect := api.Prospect{
		Moves: []api.Move{
			{Unit: "a.service", From: []registry.MachineID{apitest.M1}, To: []registry.MachineID{apitest.M2}},
			{Unit: "b.service", From: []registry.MachineID{apitest.M1}},
			{Unit: "c.service", To: []registry.MachineID{apitest.M2}},
			{Unit: "d.service", From: []registry.MachineID{apitest.M1}},
			{Unit: "g.service", From: []registry.MachineID{apitest.M1, apitest.M2}, To: []registry.MachineID{apitest.M2, m3}},
		},
		Pending: []api.WouldDefer{
			{Unit: "b.service", Text: "no machine fits: lacks rack=7 (m2)"},
			{Unit: "e.service", Text: "no machine fits: is cordoned (m2)", On: []registry.MachineID{apitest.M1}},
			{Unit: "h.service", Text: "no machine fits: lacks rack=7 (m1, m2)"},
			{Unit: "f.service", Text: "as ever", Before: true},
		},
	}
	want := `Unit a.service would move from m1 to m2
Unit c.service would be placed on m2
Unit g.service would leave m1
Unit g.service would come to 33333333...
Unit b.service would be stopped on m1: no machine fits: lacks rack=7 (m2)
Unit e.service would not find another place: no machine fits: is cordoned (m2)
Unit h.service would not find a place: no machine fits: lacks rack=7 (m1, m2)
Unit d.service would be stopped on m1`
	if got := strings.Join(prospectLines(prospect, []api.Machine{{ID: apitest.M1, Hostname: "m1"}, {ID: apitest.M2, Hostname: "m2"}}), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestNewTrouble(t *testing.T) {
	p := api.Prospect{Pending: []api.WouldDefer{{Unit: "a.service", Before: true}}}
	if err := Error(p); err != nil {
		t.Errorf("what waits already: %v", err)
	}
	if err := Error(p, "a.service"); cli.ExitCode(err) != api.ExitUnplaced {
		t.Errorf("the one that is asked for: %v", err)
	}
	p.Pending[0].Before = false
	if err := Error(p); cli.ExitCode(err) != api.ExitUnplaced {
		t.Errorf("what would wait: %v", err)
	}
}
