package replica

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestHandOverEndsIfTheSuccessorFindsDamage(t *testing.T) {
	now := &registry.Term{Epoch: 1, Count: 2}
	for damage, primary := range map[string]string{"": "b", `"data/file"`: "c"} {
		d := &registry.Dataset{Volumes: []string{"data"}, Copies: 2, Term: now, Started: true, Primary: "c", Standbys: []string{"b"},
			Successor: "b", MoveTo: "b", Phase: registry.DatasetPhase_DATASET_HANDING_OVER}
		reports := map[string]*registry.DatasetReplica{"c": {Term: now, Live: now, HandedOver: "1.2.9.00000000"}, "b": {Term: now, Complete: true, Damage: damage}}
		next := Decide(State{Dataset: d, Reports: reports, Epoch: 1, Cluster: spare{}}).Dataset
		if next.Primary != primary || next.Phase != registry.DatasetPhase_DATASET_SERVING || !strings.Contains(next.Declined, damage) {
			t.Errorf("with the damage %q: %v", damage, next)
		}
	}
}
