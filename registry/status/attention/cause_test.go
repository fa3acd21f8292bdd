package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestDeadPrimaryExplainsNoFaultOfAnotherDisk(t *testing.T) {
	dead, _ := OfMachine(api.Machine{ID: "m2", State: api.StateDead})
	pending := Problem{Unit: "db.service", Subject: unitSubject("db.service"), Cause: dead.Subject}
	for kind, want := range map[string]int{"holder": 1, "pool m2": 1, "room m3": 2, "pool m3": 2, "scrub m3": 2, "damaged snapshots m3": 2, "kept m3 kept/1": 2} {
		all, _ := Explain([]Problem{dead, pending, OfCopies(api.CopyProblem{Volume: "db", Kind: kind, Units: []unit.Name{"db.service"}})}, nil, time.Now())
		if got := len(Groups(all, 9)); got != want {
			t.Errorf("%s: %d groups, want %d", kind, got, want)
		}
	}
}

func TestAdviceWithoutRegistryNeedsNoQuorum(t *testing.T) {
	all := List([]api.Machine{{ID: "m1", State: api.StateDead}, {ID: "m3", State: api.StateAway}}, nil, time.Now())
	adviseWithoutRegistry(all)
	if got := all[0].Next + "; " + all[1].Next; got != "bring it back; start clusterd there" {
		t.Errorf("got %q", got)
	}
}

func TestAPauseExplainsNoFailedUnit(t *testing.T) {
	failed := Problem{Unit: "db.service", Subject: unitSubject("db.service"), Bad: true}
	paused := OfCopies(api.CopyProblem{Volume: "db", Kind: "paused", Bad: true, Units: []unit.Name{"db.service"}})
	if all, _ := Explain([]Problem{failed, paused}, nil, time.Now()); all[0].Cause != "" {
		t.Errorf("the unit's failure is put down to %q", all[0].Cause)
	}
}
