package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestRebootWaitsForAMemberThatIsDown(t *testing.T) {
	w := newWorld(t, `machine m1
		machine m2
		machine m3
		unit a.service launched Quorum=kv
		unit b.service launched Quorum=kv
		unit c.service loaded Quorum=kv`)
	x := w.index(nil)
	now := start
	for _, step := range []struct {
		given   string
		seconds int
		want    string
	}{
		{"", 20, ""},
		{"reboot m1 waiting", 20, "leaving"},
		{"unit c.service launched g2 Quorum=kv", 5, "leaving"}, // it has not settled yet
		{"", 10, "down"},
	} {
		w.say(step.given)
		for range step.seconds {
			now = now.Add(time.Second)
			w.feed(x, now)
			w.carryOut(x.decided(now))
			machinesWork(w)
		}
		if got := w.phaseOfReboot("m1"); got != step.want {
			t.Fatalf("after %v, the reboot is in phase %q, want %q; %s", now.Sub(start), got, step.want, w.places())
		}
	}
}

// The members' .volume files usually have one text. Taken for one volume, they would tie the members together.
func TestVolumeFilesWithOneTextAreSeparateVolumes(t *testing.T) {
	text := []byte("[Volume]\n")
	hash := unit.HashOf(text)
	w := newWorld(t, "machine m1")
	w.commit(registry.Op{Key: registry.FileKey(hash), Value: text})
	w.say(fmt.Sprintf("unit a-volume.service launched file=%s\nunit b-volume.service launched file=%[1]s", hash))
	x := w.index(nil)
	w.feed(x, start)
	w.carryOut(x.decided(start))
	got := fmt.Sprint(x.Cluster.Unit("a-volume.service").Volumes, x.Cluster.Unit("b-volume.service").Volumes)
	if got != "[systemd-a] [systemd-b]" {
		t.Errorf("their volumes are %s", got)
	}
}
