package engine

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// A rollback destroys a new unit without a request. Its deployer must be able to try that name again.
func TestADestroyedUnitLeavesItsImplicitVolumesToItsSet(t *testing.T) {
	owners := map[string]string{
		"image-volume.db..data":    "",
		"image-volume.db__1..data": "shop",
		"image-volume.db__1..logs": "shop",
		"image-volume.other..data": "",
		"named":                    "",
	}
	w := newWorld(t, "machine m1")
	w.put(registry.UnitKey("db.service"), &registry.Unit{Set: "shop", Target: registry.Target_GONE, Generation: 2})
	w.put(registry.VolumeOwnerKey("image-volume.db__1..logs"), &registry.Owner{Set: "former"})
	for volume := range owners {
		w.put(registry.VolumeKey("m1", volume), &registry.Volume{Units: []string{"db.service"}})
	}
	x := w.index(nil)
	w.put(registry.VolumeSeriesKey("db.service"), &registry.VolumeSeries{Number: 1})
	for i := range 3 {
		now := start.Add(time.Duration(i) * time.Minute)
		w.feed(x, now)
		t.Log(w.carryOut(x.decided(now)))
	}
	if _, stays := w.copied().Get(registry.UnitKey("db.service")); stays {
		t.Error("the unit is not destroyed")
	}
	for volume, want := range owners {
		if got := registry.Lookup[registry.Owner](w.copied(), registry.VolumeOwnerKey(volume)).GetSet(); got != want {
			t.Errorf("%s belongs to %q, want %q", volume, got, want)
		}
	}
}
