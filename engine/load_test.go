package engine

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestLoadedInstancesAreAsIfLoadedAlone: a unit takes over from the one before it only what is
// really the same.
func TestLoadedInstancesAreAsIfLoadedAlone(t *testing.T) {
	w := newWorld(t, "machine m1")
	var names []unit.Name
	for template, option := range map[string]string{"a": "Priority=1", "b": "Priority=1", "c": "Conflicts=x@%i.service", "d": "Priority=2"} {
		for i := range 5 {
			name, rec := unit.Name(fmt.Sprintf("%s@%d.service", template, i)), &registry.Unit{File: string(w.file([]string{option})), Target: registry.Target_LAUNCHED}
			if i == 2 {
				rec.Target, rec.NeedsSystemd = registry.Target_LOADED, 250
			}
			names = append(names, name)
			w.commit(registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(rec)})
			w.commit(registry.Op{Key: registry.AssignmentKey("m1", name), Value: registry.Encode(&registry.Assignment{File: rec.File, Target: rec.Target})})
		}
	}
	all := w.records(registry.Everything())
	load := func(alone bool) (units []placement.Unit, refs map[unit.Hash]int) {
		x := w.index(nil)
		x.Records.SetView(snapshot(all))
		for _, rec := range all {
			if alone {
				x.loaded = loadedUnit{}
			}
			x.load(rec, start)
		}
		refs = map[unit.Hash]int{}
		for h, f := range x.Files.ByHash {
			refs[h] = f.Refs
		}
		for _, name := range names {
			units = append(units, x.Cluster.Unit(name))
		}
		return units, refs
	}
	got, gotRefs := load(false)
	want, wantRefs := load(true)
	for i, name := range names {
		if !want[i].Wanted || !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("%s is\n%+v, want\n%+v", name, got[i], want[i])
		}
	}
	if !reflect.DeepEqual(gotRefs, wantRefs) {
		t.Errorf("files have the references %v, want %v", gotRefs, wantRefs)
	}
}

func TestReadUnitsIsReadUnitForEach(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		stored, asked := random.Float64(), random.Float64()
		var records snapshot
		var names []unit.Name
		for i := range 60 {
			name := unit.Name(fmt.Sprintf("u%02d.service", i))
			if random.Float64() < stored {
				records = append(records, registry.Record{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{}), Modified: registry.Revision(i + 1)})
			}
			if random.Float64() < asked {
				names = append(names, name)
			}
		}
		if seed%4 == 0 {
			slices.Reverse(names[:len(names)/2])
		}
		for i, got := range state.ReadUnits(records, names, &state.UnitDecoder{}) {
			if want := state.ReadUnit(records, names[i], &state.UnitDecoder{}); got.Name != want.Name || got.Record.Modified != want.Record.Modified || (got.Unit == nil) != (want.Unit == nil) {
				t.Fatalf("seed %d: read %+v, want %+v", seed, got, want)
			}
		}
	}
}
