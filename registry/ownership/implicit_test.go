package ownership

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestAnImplicitVolumeStaysInItsSet(t *testing.T) {
	const volume = "image-volume.db..data"
	onMachine := registry.Op{Key: registry.VolumeKey("m1", volume), Value: registry.Encode(&registry.Volume{})}
	db := registry.Op{Key: registry.UnitKey("db.service"), Value: registry.Encode(&registry.Unit{Set: "shop"})}
	running := New(viewOf(t, []registry.Op{onMachine, db}), nil)
	unmade := New(viewOf(t, []registry.Op{db}), nil)
	left := []registry.Op{onMachine}
	for _, rec := range running.BequeathImplicit("db.service") {
		left = append(left, registry.Op{Key: rec.Key, Value: rec.Value})
	}
	destroyed := New(viewOf(t, left), nil)
	for l, want := range map[*Ledger]int{running: 0, destroyed: 1} {
		if notes := l.InheritanceNotes("db.service"); len(notes) != want {
			t.Errorf("got the notes %q, want %d", notes, want)
		}
	}
	for set, want := range map[string]bool{"shop": true, "blog": false} {
		for when, l := range map[string]*Ledger{"unmade": unmade, "running": running, "destroyed": destroyed} {
			if got := l.mayUseVolume(set, volume); got != want {
				t.Errorf("%s: %s may name it: %v", when, set, got)
			}
		}
		refused := destroyed.Judge(Member{"db.service", set, []byte("[Container]\nImage=busybox\nUserNS=auto\n")}, nil)
		if (len(refused) == 0) != want {
			t.Errorf("%s takes the unit's name: %v", set, refused)
		}
	}
}
