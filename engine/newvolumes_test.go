package engine

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

func TestReleaseMakesANewVolumeWhereItsUnitRuns(t *testing.T) {
	s := newBenchSet(t)
	stored := map[unit.Hash][]byte{}
	release := func(id string, texts map[unit.Name]string) {
		r := apps.Request{Set: "shop", Release: &registry.Release{Id: id}, Text: func(h unit.Hash) []byte { return stored[h] }}
		for _, name := range state.SortedKeys(texts) {
			h := unit.HashOf([]byte(texts[name]))
			stored[h] = []byte(texts[name])
			s.write([]registry.Op{{Key: registry.FileKey(h), Value: stored[h]}})
			r.Units = append(r.Units, apps.Wanted{Name: name, State: &registry.UnitState{Version: &registry.UnitVersion{File: string(h)}, Target: registry.Target_LAUNCHED, Set: r.Set}})
		}
		p, err := apps.Propose(s.m, r)
		must(t, err)
		s.write(append(p.Files, p.Set...))
	}
	const db = "[Container]\nImage=app\nVolume=one.volume:/a\n"
	release("1", map[unit.Name]string{"db.service": db, "one-volume.service": "[Volume]\n"})
	finish := func() {
		for range 100 {
			if record, _, _ := apps.Read(s.m, "shop"); apps.Latest(record).Phase == registry.ReleasePhase_RELEASE_GOOD {
				s.x.decided(s.now)
				return
			}
			s.pass()
		}
		t.Fatal("the release is not good")
	}
	finish()
	home := s.x.Cluster.PlacedOn("db.service")
	s.write([]registry.Op{{Key: registry.VolumeKey(home[0], "systemd-one"), Value: registry.Encode(&registry.Volume{Units: []string{"one-volume.service"}})}})

	release("2", map[unit.Name]string{"db.service": db + "Volume=two.volume:/b\n", "one-volume.service": "[Volume]\n", "two-volume.service": "[Volume]\n"})
	for i := 0; i < 100 && len(s.x.Cluster.PlacedOn("two-volume.service")) == 0; i++ {
		s.pass()
	}
	if got := s.x.Cluster.PlacedOn("two-volume.service"); !slices.Equal(got, home) {
		t.Errorf("the new volume is made on %v, and its unit has its data on %v", got, home)
	}
	if group := s.x.Cluster.DataGroup("two-volume.service", map[unit.Name]bool{}); len(group) != 3 {
		t.Errorf("it would get a dataset with only %v", group)
	}
	finish()
	if tied := s.x.Cluster.Unit("two-volume.service").Options.MachineOf; len(tied) > 0 {
		t.Errorf("after the release, it is still tied to %v", tied)
	}
}
