package replica

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// openCluster refuses no move.
type openCluster struct{ Cluster }

func (openCluster) Refuses(string) string  { return "" }
func (openCluster) Occupied(string) string { return "" }

func TestMoveIsRepeatedOnlyToAStandbyThatIsInSync(t *testing.T) {
	d := &registry.Dataset{Primary: "a", Standbys: []string{"b"}, Term: &registry.Term{Count: 2}}
	for name, report := range map[string]*registry.DatasetReplica{
		"":                      {Term: d.Term, InSync: []string{"b"}},
		"no round has ended":    {Term: d.Term},
		"the term is over":      {Term: &registry.Term{Count: 1}, InSync: []string{"b"}},
		"the last round failed": {Term: d.Term, InSync: []string{"b"}, StandbyProblems: map[string]string{"b": "it is full"}},
	} {
		if got := CanMove(d, "b", map[string]*registry.DatasetReplica{"a": report}, openCluster{}); got != (name == "") {
			t.Errorf("%q: got %v", name, got)
		}
	}
}

// readyCluster has only machines that answer.
type readyCluster struct{ openCluster }

func (readyCluster) Machine(id string) Machine { return Machine{Name: id, Ready: true} }

func TestUnitsRunUntilTheSuccessorHasTheirImages(t *testing.T) {
	for name, tt := range map[string]struct {
		fit       Fit
		waited    time.Duration
		handsOver bool
	}{
		"it has them":         {handsOver: true},
		"it pulls":            {fit: Fit{Image: "db"}, waited: time.Minute},
		"its pull has failed": {fit: Fit{Image: "db", ImageProblem: "no login"}, handsOver: true},
		"its pull never ends": {fit: Fit{Image: "db"}, waited: time.Hour, handsOver: true},
	} {
		var k decider
		k.d = &registry.Dataset{Primary: "a", Standbys: []string{"b"}, MoveTo: "b", Started: true, Term: &registry.Term{}}
		k.Cluster = readyCluster{}
		k.Reports = map[string]*registry.DatasetReplica{"a": {Term: k.d.Term, CaughtUp: "b"}}
		k.Fits = map[string]Fit{"b": tt.fit}
		k.moves().move()
		k.Since = k.Lasting
		k.Now = k.Now.Add(tt.waited)
		k.moves().move()
		if got := k.d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER; got != tt.handsOver {
			t.Errorf("%s: the hand-over has begun: %v", name, got)
		}
	}
}
