package engine

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// whereAfter lets the engine and obedient agents come to rest, and lists the assignments.
func whereAfter(w *world, x *index) (where string) {
	for range 8 {
		w.feed(x, start)
		w.carryOut(x.decided(start))
		where = ""
		for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
			if a, _ := registry.Decode[registry.Assignment](rec); a.Target == registry.Target_GONE {
				w.remove(rec.Key)
			}
			where += " " + strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix)
		}
	}
	return strings.TrimSpace(where)
}

func TestUnitsReturnToTheirPrimaryAfterAFailedHandOver(t *testing.T) {
	for _, closed := range []string{"drained", "cordoned"} {
		for _, c := range []struct{ units, want string }{
			{"unit db.service launched Volume=books Copies=2", "m1/db.service"},
			{"unit db.service launched Volume=books Copies=2\nunit app.service launched Requires=db.service", "m1/app.service m1/db.service"},
			{"unit db.service launched Volume=books Copies=2\nunit log.service launched MachineOf=db.service", "m1/db.service m1/log.service"},
			{"unit db.service launched Volume=books Copies=2\nunit other.service launched", "m1/db.service"},
		} {
			w := newWorld(t, "machine m1 fences volume-pool=btrfs "+closed+"\nmachine m2 fences volume-pool=btrfs dead\nvolume m1 books db.service\n"+c.units)
			term := &registry.Term{Epoch: 1, Count: 1}
			w.put(registry.DatasetKey("books"), &registry.Dataset{Volumes: []string{"books"}, Units: []string{"db.service"}, Copies: 2, Term: term, Started: true,
				Primary: "m1", Standbys: []string{"m2"}, Successor: "m2", Phase: registry.DatasetPhase_DATASET_HANDING_OVER})
			if got := whereAfter(w, w.index(nil)); got != c.want {
				t.Errorf("%s, with\n%s\ngot %q, want %q", closed, c.units, got, c.want)
			}
		}
	}
}

func TestSpareCopiesNeverCount(t *testing.T) {
	w := newWorld(t, `machine m1 fences drained
		machine m2 fences
		unit db.service loaded Volume=rows Volume=wal
		assigned m1 db.service loaded
		volume m1 rows db.service
		volume m1 wal db.service`)
	o := &registry.Operation{Epoch: 1, To: "m2", Phase: registry.OperationPhase_OPERATION_ACT,
		Parts: []*registry.OperationPart{{Volumes: []string{"rows"}, Machine: "m1"}, {Volumes: []string{"wal"}, Machine: "m1"}}}
	x := w.index(nil)
	step := func(what, spare, want string) {
		t.Helper()
		o.Spares = []*registry.SpareReplica{{Machine: spare, Volume: "rows"}, {Machine: spare, Volume: "wal"}}
		w.put(registry.OperationKey("op-1"), o)
		if got := whereAfter(w, x); got != want+"/db.service" {
			t.Fatalf("%s: got %q, want it on %s", what, got, want)
		}
	}
	step("the copying begins", "m2", "m1")
	for _, name := range o.Volumes() {
		w.put(registry.VolumeKey("m2", name), &registry.Volume{Units: []string{"db.service"}, UsedUnixMs: 1000})
		step(name+" has arrived", "m2", "m1")
	}
	step("it has switched", "m1", "m2")
	o.Failure, o.Phase = "it was canceled", registry.OperationPhase_OPERATION_UNDO
	step("it goes back", "m2", "m1")
	o.Phase = registry.OperationPhase_OPERATION_ENDED
	clear(w.known)
	x = w.index(nil)
	step("another leader finds the copies", "m2", "m1")
}
