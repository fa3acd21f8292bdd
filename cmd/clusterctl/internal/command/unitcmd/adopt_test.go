package unitcmd

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestAChangedUnitIsAStrayAtEachStepOfARestore(t *testing.T) {
	for _, tt := range []struct {
		name  string
		state api.UnitState
		want  int
	}{
		{"not assigned yet", api.UnitState{Unclaimed: true, Done: 2}, 1},
		{"just assigned", api.UnitState{JustClaimed: true, Generation: 1, Done: 2}, 1},
		{"reported again", api.UnitState{Generation: 1, Done: 1}, 1},
		{"being replaced", api.UnitState{Generation: 2, Done: 1}, 0},
	} {
		tt.state.Active, tt.state.Hash = "active", "newer"
		if got := strays([]api.Unit{{Name: "a.service", Hash: "restored", States: []api.UnitState{tt.state}}}); len(got) != tt.want {
			t.Errorf("%s: %d strays, want %d", tt.name, len(got), tt.want)
		}
	}
}
