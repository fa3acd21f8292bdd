package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// fixed is a cluster in which a is dead and fenced, and z is not registered.
type fixed struct{ Cluster }

func (fixed) Machine(id string) Machine {
	return Machine{Name: id, Ready: id != "a" && id != "z", Fenced: id == "a", Removed: id == "z"}
}

func TestElection(t *testing.T) {
	type reports = map[string]*registry.DatasetReplica
	before, now := &registry.Term{Epoch: 1, Count: 1}, &registry.Term{Epoch: 1, Count: 2}
	primary := func(inSync ...string) *registry.DatasetReplica {
		return &registry.DatasetReplica{Term: before, Live: before, InSync: inSync}
	}
	standby := func(sequence string, behindMs int64) *registry.DatasetReplica {
		return &registry.DatasetReplica{Term: now, Primary: "a", PrimaryTerm: before, Complete: true, Newest: "1.1." + sequence + ".00000000", BehindMs: behindMs}
	}
	partial := standby("5", 16_000)
	partial.Partial = true
	for _, tt := range []struct {
		name    string
		reports reports
		accept  bool
		want    string
	}{
		{"the newest copy wins", reports{"a": primary("b"), "b": standby("9", 19_000), "c": standby("10", 17_500)}, false, "the copy on c takes over from a; up to 18 s of writes are lost (3 s"},
		{"all that answer are awaited", reports{"a": primary("b"), "b": standby("9", 19_000)}, false, "c has not reported"},
		{"a rebooted standby that was in sync", reports{"a": primary("b"), "b": standby("9", 0), "c": {Term: now}}, false, "the copy on b takes over"},
		{"a rebooted standby that was not", reports{"a": primary(), "b": standby("9", 0), "c": {Term: now}}, false, "the copy on b may be further behind"},
		{"the holder's list is hours old", reports{"a": primary("b"), "b": standby("9", 7_200_000), "c": {Term: now}}, false, "the copy on b may be further behind"},
		{"an operator accepts that", reports{"a": primary("b"), "b": standby("9", 7_200_000), "c": {Term: now}}, true, "the copy on b takes over from a; up to 7201 s"},
		{"a volume is missing", reports{"a": primary("b"), "b": partial, "c": {Term: now}}, false, "the copy on b may be further behind"},
		{"no first copy", reports{"a": primary(), "b": {Term: now}, "c": {Term: now}}, true, "no reachable machine has a complete copy"},
		{"a stranger's claim", reports{"a": primary("b"), "b": standby("9", 17_000), "c": {Term: now}, "d": {Term: now, Live: now}}, false, "the copy on b takes over"},
	} {
		d := &registry.Dataset{Volumes: []string{"data"}, Copies: 3, MaxLossMs: 60_000, SilentMs: 15_000, Term: now, Started: true,
			Phase: registry.DatasetPhase_DATASET_ELECTING, Primary: "a", Standbys: []string{"b", "c"}, AcceptLoss: tt.accept}
		next := Decide(State{Dataset: d, Reports: tt.reports, Epoch: 1, Wanted: true, Cluster: fixed{}})
		if got := next.Event + next.Dataset.GetWaits(); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestDataIsGivenUpOnlyByAnOperator(t *testing.T) {
	d := &registry.Dataset{Volumes: []string{"data"}, Term: &registry.Term{Epoch: 1, Count: 2}, Started: true, Phase: registry.DatasetPhase_DATASET_ELECTING, Primary: "z"}
	if next := Decide(State{Dataset: d, Epoch: 1, Cluster: fixed{}}).Dataset; !strings.Contains(next.GetWaits(), "volume promote data") {
		t.Errorf("without an operator: %v", next)
	}
	d.AcceptLoss = true
	if next := Decide(State{Dataset: d, Epoch: 1, Cluster: fixed{}}).Dataset; next != nil {
		t.Errorf("with one: %v", next)
	}
}

// spare is a cluster in which b is the best machine for another copy.
type spare struct{ fixed }

func (spare) Standby(members []string) string {
	if slices.Contains(members, "b") {
		return ""
	}
	return "b"
}

func TestMachineWithKeptSnapshotIsStandbyAgain(t *testing.T) {
	now := &registry.Term{Epoch: 1, Count: 2}
	d := &registry.Dataset{Volumes: []string{"data"}, Copies: 2, Term: now, Started: true, Primary: "c", Dropped: []string{"b"}}
	reports := map[string]*registry.DatasetReplica{"c": {Term: now, Live: now}, "b": {Term: now, Kept: []string{"kept/1"}}}
	if next := Decide(State{Dataset: d, Reports: reports, Epoch: 1, Cluster: spare{}}).Dataset; !slices.Equal(next.Standbys, []string{"b"}) {
		t.Errorf("b is no standby: %v", next)
	}
}

func TestRestoreKeepsStandbyThatIsChosenAgain(t *testing.T) {
	before, now := &registry.Term{Epoch: 1, Count: 1}, &registry.Term{Epoch: 2, Count: 2}
	d := &registry.Dataset{Volumes: []string{"data"}, Copies: 2, Term: now, Started: true, Primary: "c", Phase: registry.DatasetPhase_DATASET_RECOVERING}
	standby := &registry.DatasetReplica{Term: before, Primary: "c", PrimaryTerm: before, Complete: true}
	reports := map[string]*registry.DatasetReplica{"c": {Term: now, Primary: "c", PrimaryTerm: before, Live: before}, "b": standby, "d": standby}
	next := Decide(State{Dataset: d, Reports: reports, Epoch: 2, Cluster: spare{}}).Dataset
	if !slices.Equal(next.Standbys, []string{"b"}) || !slices.Equal(next.Dropped, []string{"d"}) {
		t.Errorf("want the standby b, and d dropped: %v", next)
	}
}
