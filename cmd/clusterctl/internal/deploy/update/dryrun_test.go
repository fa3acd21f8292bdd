package update

import (
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestPlanned(t *testing.T) {
	is := api.Unit{Name: "a.service", Known: true, Target: "launched", Hash: unit.HashOf([]byte("a\nb\n"))}
	loaded := is
	loaded.Target = "loaded"
	gone := is
	gone.Target = "gone"
	runs := is
	runs.States = []api.UnitState{{Active: "active"}}
	text := "a\nc\n"
	other := unit.HashOf([]byte(text))
	for _, tt := range []struct {
		unit   api.Unit
		change api.Change
		want   string
	}{
		{api.Unit{}, api.Change{Target: "launched", File: other}, "is new, and would be launched"},
		{api.Unit{}, api.Change{File: other}, "is new, and would be inactive"},
		{gone, api.Change{Target: "loaded"}, "is new, and would be loaded"},
		{is, api.Change{Target: "launched"}, "is launched already"},
		{loaded, api.Change{Target: "launched"}, "would be launched; it is loaded"},
		{is, api.Change{File: other}, "would have another text, and stay launched\n  -b\n  +c"},
		{runs, api.Change{File: other}, "would have another text, and restart with it\n  -b\n  +c"},
		{loaded, api.Change{Target: "launched", File: other}, "would have another text, and be launched; it is loaded\n  -b\n  +c"},
		{is, api.Change{Target: "gone"}, "would be destroyed"},
		{is, api.Change{Target: "inactive"}, "would be inactive; it is launched"},
	} {
		tt.change.Name = "a.service"
		if got := planned(tt.unit, tt.change, output.Diff("a\nb\n", text), len(tt.unit.States) > 0); got != "Unit a.service "+tt.want+"\n" {
			t.Errorf("%+v: got %q, want %q", tt.change, got, tt.want)
		}
	}
}
