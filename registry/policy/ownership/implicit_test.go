package ownership

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/volume/implicit"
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
		if _, notes := l.Inherit("db.service", "blog", false); len(notes) != want {
			t.Errorf("got the notes %q, want %d", notes, want)
		}
	}
	for set, want := range map[string]bool{"shop": true, "blog": false} {
		for when, l := range map[string]*Ledger{"unmade": unmade, "running": running, "destroyed": destroyed} {
			if got := l.mayUseVolume(set, volume); got != want {
				t.Errorf("%s: %s may name it: %v", when, set, got)
			}
		}
	}
}

func TestADeployerTakesANameWithoutItsData(t *testing.T) {
	const shops = "image-volume.db..data"
	const blogs = "image-volume.db__1..data"
	leftBy := func(set, volume string) []registry.Op {
		return []registry.Op{
			{Key: registry.VolumeKey("m1", volume), Value: registry.Encode(&registry.Volume{})},
			{Key: registry.VolumeOwnerKey(volume), Value: registry.Encode(&registry.Owner{Set: set})},
		}
	}
	text := []byte("[Container]\nImage=busybox\nUserNS=auto\n")
	left := append(leftBy("shop", shops), leftBy("blog", blogs)...)
	for set, want := range map[string]implicit.Series{"shop": 0, "blog": 1, "wiki": 2} {
		before := New(viewOf(t, left), nil)
		if refused := before.Judge(Member{"db.service", set, text}, nil); len(refused) > 0 {
			t.Errorf("%s: %v", set, refused)
		}
		taken := []registry.Op{{Key: registry.UnitKey("db.service"), Value: registry.Encode(&registry.Unit{Set: set})}}
		records, _ := before.Inherit("db.service", set, true)
		for _, rec := range records {
			taken = append(taken, registry.Op{Key: rec.Key, Value: rec.Value})
		}
		after := New(viewOf(t, append(taken, left...)), nil)
		if got := registry.VolumeSeriesOf(after.view, "db.service"); got != want {
			t.Errorf("%s gets the series %d, want %d", set, got, want)
		}
		for volume, owner := range map[string]string{shops: "shop", blogs: "blog"} {
			if !after.mayUseVolume(owner, volume) || after.mayUseVolume(set, volume) != (set == owner) {
				t.Errorf("while %s has the name, %s is not only %s's", set, volume, owner)
			}
		}
		if records := after.BequeathImplicit("db.service"); len(records) > 0 {
			t.Errorf("the end of %s's unit changes owners: %v", set, records)
		}
	}
}

func TestWhoInheritsImplicitVolumes(t *testing.T) {
	const volume = "image-volume.db.1..data"
	exists := registry.Op{Key: registry.VolumeKey("m1", volume), Value: registry.Encode(&registry.Volume{})}
	isShops := registry.Op{Key: registry.VolumeOwnerKey(volume), Value: registry.Encode(&registry.Owner{Set: "shop"})}
	template := registry.Op{Key: registry.UnitKey("db@.service"), Value: registry.Encode(&registry.Unit{Set: "shop"})}
	for _, c := range []struct {
		name       string
		left       []registry.Op
		set        string
		isDeployer bool
		inherits   bool
	}{
		{"a deployer, while another set only names it", []registry.Op{isShops}, "blog", true, false},
		{"an admin, while another set only names it", []registry.Op{isShops}, "", false, false},
		{"an admin, for another set", []registry.Op{exists, isShops}, "blog", false, false},
		{"an admin who scales the set's template", []registry.Op{exists, isShops, template}, "", false, true},
		{"an admin, from no set", []registry.Op{exists}, "blog", false, true},
		{"a deployer, from no set", []registry.Op{exists}, "blog", true, false},
	} {
		l := New(viewOf(t, c.left), nil)
		records, notes := l.Inherit("db@1.service", c.set, c.isDeployer)
		if (len(records) == 0) != c.inherits || (len(notes) == 1) != l.exists(volume) {
			t.Errorf("%s: got %v, and the notes %q", c.name, records, notes)
		}
	}

	scaled := registry.Op{Key: registry.UnitKey("db@1.service"), Value: registry.Encode(&registry.Unit{Generation: 1})}
	l := New(viewOf(t, []registry.Op{exists, isShops, template, scaled}), nil)
	if records := l.BequeathImplicit("db@1.service"); len(records) > 0 {
		t.Errorf("an admin's instance takes the volume from its set: %v", records)
	}

	db := Member{"db@1.service", "shop", []byte("[Container]\nImage=busybox\n")}
	reader := Member{"reader.service", "shop", []byte("[Container]\nImage=busybox\nVolume=" + volume + ":/data\n")}
	if _, ops := New(viewOf(t, nil), []Member{db, reader}).ClaimVolumes(reader); len(ops) != 1 {
		t.Errorf("a set names the volume before it exists, and gets the records %v", ops)
	}
}

func TestNoSetTakesTheVolumeOfAStateDirectory(t *testing.T) {
	l := New(viewOf(t, nil), nil)
	for volume, want := range map[string]bool{"state.clusterd": false, "state.shop..eu": false, "state-data": true} {
		if got := l.mayUseVolume("state", volume); got != want {
			t.Errorf("a deployer may name %s: %v", volume, got)
		}
	}
}
