package replica

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// openCluster refuses no move.
type openCluster struct{ Cluster }

func (openCluster) Refuses(string) string  { return "" }
func (openCluster) Occupied(string) string { return "" }

func TestMoveIsRepeatedOnlyToAStandbyThatIsInSync(t *testing.T) {
	d := &registry.Dataset{Holder: "a", Standbys: []string{"b"}, Term: &registry.Term{Count: 2}}
	for name, report := range map[string]*registry.DatasetCopy{
		"":                      {Term: d.Term, InSync: []string{"b"}},
		"no round has ended":    {Term: d.Term},
		"the term is over":      {Term: &registry.Term{Count: 1}, InSync: []string{"b"}},
		"the last round failed": {Term: d.Term, InSync: []string{"b"}, StandbyProblems: map[string]string{"b": "it is full"}},
	} {
		if got := CanMove(d, "b", map[string]*registry.DatasetCopy{"a": report}, openCluster{}); got != (name == "") {
			t.Errorf("%q: got %v", name, got)
		}
	}
}
