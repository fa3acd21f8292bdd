package protocol

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

var noSnapshot registry.SnapshotID

func term(count uint64) *registry.Term { return &registry.Term{Epoch: 1, Count: count} }

func snapshot(count, sequence uint64) registry.SnapshotID {
	return registry.SnapshotID{Epoch: 1, Count: count, Sequence: sequence}
}

const (
	stretch = 5
	boot    = "first boot"
)

// order returns an order of term 3 in which a holds the dataset. b and c are listed grantors.
func order(changes ...func(*registry.Dataset)) *registry.Dataset {
	o := &registry.Dataset{
		Term: term(3), Primary: "a", Standbys: []string{"b", "c"}, Started: true, Origin: snapshot(1, 7).String(),
		Grant:   &registry.StandbyGrant{Primary: "a", Grantors: []string{"b", "c"}},
		Stretch: stretch, StretchBoot: boot, Confirming: &registry.Confirming{Standbys: []string{"b", "c"}},
	}
	for _, change := range changes {
		change(o)
	}
	return o
}

func removed(o *registry.Dataset) { o.Removed = true }
func noGrant(o *registry.Dataset) { o.Grant = nil }

func electing(o *registry.Dataset) {
	o.Term = term(4)
	o.Phase = registry.DatasetPhase_DATASET_ELECTING
}

func handingOver(o *registry.Dataset) {
	o.Phase = registry.DatasetPhase_DATASET_HANDING_OVER
	o.Successor = "b"
}

func dropsB(o *registry.Dataset) {
	o.Standbys = []string{"c"}
	o.Dropped = []string{"b"}
}

func retiresB(o *registry.Dataset) { o.Retiring = []string{"b"} }

func TestRole(t *testing.T) {
	primary := Replica{Machine: "a", Term: term(3), Writable: true}
	standby := Replica{Machine: "b", Term: term(3), Newest: snapshot(3, 9)}
	closed := Replica{Machine: "a", Term: term(4), Writable: true}
	for name, tt := range map[string]struct {
		has   Replica
		order *registry.Dataset
		want  Role
	}{
		"the holder holds":                      {primary, order(), Hold},
		"a standby stands by":                   {standby, order(), StandBy},
		"an election has no primary":            {primary, order(electing), CloseTerm},
		"a closed term stays closed":            {closed, order(), Refuse},
		"an order of a closed term drops none":  {closed, order(removed), Refuse},
		"a machine without data takes any term": {Replica{Machine: "a", Term: term(4)}, order(), Hold},
		"a removed dataset goes":                {primary, order(removed), Drop},
		"a dropped copy goes":                   {standby, order(dropsB), Drop},
		"a dropped copy outlasts an election":   {standby, order(dropsB, electing), CloseTerm},
		"a retiring copy stays":                 {standby, order(dropsB, retiresB), StandBy},
		"unless the dataset is removed":         {standby, order(dropsB, retiresB, removed), Drop},
	} {
		if got := tt.has.RoleIn(tt.order); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestNextState(t *testing.T) {
	type state = registry.DatasetReplica
	stored := &state{Term: term(1), PrimaryTerm: term(1), Primary: "c"}
	standbys := order().Standbys
	for name, tt := range map[string]struct {
		machine string
		order   *registry.Dataset
		want    *state
	}{
		"an election changes only the term": {
			"a", order(electing), &state{Term: term(4), PrimaryTerm: term(1), Primary: "c"},
		},
		"a standby notes the holder": {
			"b", order(), &state{Term: term(3), PrimaryTerm: term(3), Primary: "a", Standbys: standbys},
		},
		"the holder notes that it may write": {
			"a", order(), &state{Term: term(3), PrimaryTerm: term(3), Primary: "a", Standbys: standbys, Live: term(3)},
		},
	} {
		if got := NextState(stored, tt.order, tt.machine); !proto.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestPrimaryStartsFromTheOrigin(t *testing.T) {
	for name, tt := range map[string]struct {
		has     Replica
		want    Source
		setBack bool
	}{
		"it has the origin":          {Replica{Newest: snapshot(1, 7)}, NewestSnapshot, false},
		"it has a later snapshot":    {Replica{Newest: snapshot(1, 8)}, NewestSnapshot, false},
		"it has an earlier snapshot": {Replica{Newest: snapshot(1, 6)}, NoSource, true},
		"it has another branch":      {Replica{Newest: snapshot(2, 9)}, NoSource, true},
		"it has nothing":             {Replica{}, NoSource, false},
		"it serves already":          {Replica{Writable: true, HeldIn: term(3)}, WritableReplica, false},
		"it served before":           {Replica{Writable: true, HeldIn: term(0)}, WritableReplica, true},
		"it was reverted":            {Replica{Writable: true, HeldIn: term(1), Newest: snapshot(1, 6)}, WritableReplica, true},
	} {
		got := tt.has.SourceFor(order())
		setBack := tt.has.LacksOrigin(order())
		if got != tt.want || setBack != tt.setBack {
			t.Errorf("%s: got %q and %t, want %q and %t", name, got, setBack, tt.want, tt.setBack)
		}
	}
	if got := (Replica{}).SourceFor(&registry.Dataset{}); got != NewVolumes {
		t.Errorf("the first holder starts from %s", got)
	}
}

func TestHandOverNeedsTheFinalSnapshot(t *testing.T) {
	primary := Replica{Newest: snapshot(3, 9)}
	for name, tt := range map[string]struct {
		final, successorHas registry.SnapshotID
		want                bool
	}{
		"units may still write":   {noSnapshot, snapshot(3, 9), false},
		"the successor is behind": {snapshot(3, 9), snapshot(3, 8), false},
		"the successor has it":    {snapshot(3, 9), snapshot(3, 9), true},
	} {
		if got := primary.HasHandedOver(tt.final, tt.successorHas); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
