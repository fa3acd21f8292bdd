package volumestatus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

func TestRemoveFrom(t *testing.T) {
	for _, tt := range []struct {
		name, volumes string
		target        registry.Target
		want          string
	}{
		{"an unused volume goes alone", "media", registry.Target_LAUNCHED, "[posts] [media] false"},
		{"a used one stays", "posts", registry.Target_LOADED, "db.service still has it"},
		{"also beside an unused one", "media posts", registry.Target_LAUNCHED, "db.service still has it"},
		{"all go with the dataset", "media posts", registry.Target_INACTIVE, "[media posts] [] true"},
		{"a stranger is refused", "media other", registry.Target_INACTIVE, "not replicated together"},
	} {
		rec := &registry.Dataset{Volumes: []string{"media", "posts"}, Unused: []string{"media"}, Primary: "m1",
			Users: []string{"db.service"}}
		p := snapshotOf(t, append(rec.Puts("media"),
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{})},
			registry.Op{Key: registry.UnitKey("db.service"), Value: registry.Encode(&registry.Unit{Target: tt.target})})...)
		d := status.Datasets(p.View)["media"]
		err := VolumesOf(p).RemoveFrom(d, strings.Fields(tt.volumes))
		got := fmt.Sprint(d.Volumes, d.Erased, d.Removed, err)
		if !strings.Contains(got, tt.want) || strings.Contains(got, "volume rm") {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestVolumeWithAStandbyIsNotLostWithItsPrimary(t *testing.T) {
	for _, complete := range []bool{false, true} {
		rec := &registry.Dataset{Volumes: []string{"posts"}, Primary: "m1", Standbys: []string{"m2"}}
		p := snapshotOf(t, append(rec.Puts("posts"),
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{})},
			registry.Op{Key: registry.VolumeKey("m1", "posts"), Value: registry.Encode(&registry.Volume{SizeBytes: 1})},
			registry.Op{Key: registry.ReplicaReportsOf("m2") + "posts",
				Value: registry.Encode(&registry.DatasetReplica{Complete: complete})})...)
		if lost := DataOf(p).LostWith("m1"); (len(lost) == 0) != complete {
			t.Errorf("the standby's copy is complete: %t; lost: %v", complete, lost)
		}
	}
}
