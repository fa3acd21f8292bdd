package status

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestPathFaultsEndWithADowngrade(t *testing.T) {
	for software, want := range map[string]int{"2": 1, "1": 0} {
		if got := pathFaults(&registry.Machine{Software: software, PathSoftware: "2", PathFaults: []*registry.PathFault{{Kind: "names"}}}); len(got) != want {
			t.Errorf("version %s: got %v, want %d", software, got, want)
		}
	}
}
