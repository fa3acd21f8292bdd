package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestBarrierIsRecorded(t *testing.T) {
	before, now := &registry.Term{Epoch: 1, Count: 1}, &registry.Term{Epoch: 1, Count: 2}
	primary := func(term *registry.Term, passed uint64, inSync ...string) *registry.DatasetReplica {
		return &registry.DatasetReplica{Term: term, Live: term, BarrierPassed: passed, InSync: inSync}
	}
	for _, tt := range []struct {
		name   string
		report *registry.DatasetReplica
		want   string
	}{
		{"no report", nil, "4 [d]"},
		{"no answer yet", primary(now, 4, "a"), "4 [d]"},
		{"a dead standby that is out of sync is given up", primary(now, 4), "4 [d a]"},
		{"an answer of another term", primary(before, 5, "c", "d"), "4 [d]"},
		{"an answer to what nobody asked", primary(now, 9, "a"), "4 [d]"},
		{"a standby has caught up", primary(now, 0, "a", "d"), "4 []"},
		{"all have it", primary(now, 5, "a", "c", "d"), "5 []"},
		{"one was left out", primary(now, 5, "a", "d"), "5 [c]"},
	} {
		d := &registry.Dataset{Term: now, Primary: "b", Standbys: []string{"a", "c", "d"}, BarrierAsked: 5, BarrierPassed: 4, MissedBarrier: []string{"d"}}
		k := decider{State: State{Dataset: d, Reports: map[string]*registry.DatasetReplica{"b": tt.report}, Cluster: fixed{}}, d: d}
		k.noteBarrier()
		if got := fmt.Sprint(d.BarrierPassed, d.MissedBarrier); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestStandbyThatMissedABarrierNeedsAnOperator(t *testing.T) {
	before, now := &registry.Term{Epoch: 1, Count: 1}, &registry.Term{Epoch: 1, Count: 2}
	standby := &registry.DatasetReplica{Term: now, Primary: "a", PrimaryTerm: before, Complete: true, Newest: "1.1.9.00000000", BehindMs: 5000}
	for _, tt := range []struct {
		name, missed string
		accept       bool
		want         string
	}{
		{"although it is within MaxLoss=", "b c", false, "the copy on b may lack the work"},
		{"who accepts the loss", "b c", true, "the copy on b takes over"},
		{"unless it is as new as one that has not", "b", false, "the copy on b takes over"},
	} {
		d := &registry.Dataset{Volumes: []string{"data"}, Copies: 3, MaxLossMs: 60_000, Term: now, Started: true, Phase: registry.DatasetPhase_DATASET_ELECTING,
			Primary: "a", Standbys: []string{"b", "c"}, MissedBarrier: strings.Fields(tt.missed), AcceptLoss: tt.accept}
		reports := map[string]*registry.DatasetReplica{"a": {Term: before, Live: before}, "b": standby, "c": standby}
		next := Decide(State{Dataset: d, Reports: reports, Epoch: 1, Wanted: true, Cluster: fixed{}})
		if got := next.Event + next.Dataset.GetWaits(); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestSkippedBarrierNeedsAnOperatorUntilItHasPassed(t *testing.T) {
	before := &registry.Term{Epoch: 1, Count: 1}
	now := &registry.Term{Epoch: 1, Count: 2}
	reports := map[string]*registry.DatasetReplica{
		"a": {Term: before, Live: before},
		"b": {Term: now, Primary: "a", PrimaryTerm: before, Complete: true, Newest: "1.1.9.00000000", BehindMs: 5000},
	}
	for passed, want := range map[uint64]string{4: "the copy on b may lack the work", 5: "the copy on b takes over"} {
		d := &registry.Dataset{
			Volumes: []string{"data"}, Copies: 2, MaxLossMs: 60_000, Term: now, Started: true,
			Phase: registry.DatasetPhase_DATASET_ELECTING, Primary: "a", Standbys: []string{"b"},
			BarrierAsked: 6, BarrierSkipped: 5, BarrierPassed: passed,
		}
		next := Decide(State{Dataset: d, Reports: reports, Epoch: 1, Wanted: true, Cluster: fixed{}})
		if got := next.Event + next.Dataset.GetWaits(); !strings.HasPrefix(got, want) {
			t.Errorf("after barrier %d: got %q, want %q", passed, got, want)
		}
	}
}
