package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// replicated is a cluster in which db.service runs on m1, and m2 has a standby that is in sync.
type replicated struct {
	*world
	x   *index
	now time.Time
}

func newReplicated(t *testing.T) *replicated {
	r := &replicated{now: start, world: newWorld(t, `machine m1 fences volume-pool=btrfs GiB:4
		machine m2 fences volume-pool=btrfs GiB:4 zone=b
		machine m3 fences volume-pool=btrfs GiB:4`)}
	text := []byte("[Container]\nImage=r.test/db:1\nVolume=data:/d\n[Service]\nMemoryMax=3G\n[X-Cluster]\nCopies=2\n")
	r.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	r.say("unit db.service launched file=" + string(unit.HashOf(text)))
	r.x = r.index(nil)
	d := r.pass(time.Minute)
	r.say("observed m1 db.service active")
	r.put(registry.ReplicaReportsOf("m1")+"data", &registry.DatasetReplica{Volumes: d.Volumes, Term: d.Term, Live: d.Term, InSync: []string{"m2"}})
	if d = r.pass(time.Minute); d.Primary != "m1" || !slices.Equal(d.Standbys, []string{"m2"}) {
		t.Fatal(d)
	}
	return r
}

// pass decides when a leader would: after a write, and at its deadline. It returns the dataset.
func (r *replicated) pass(d time.Duration) *registry.Dataset {
	end := r.now.Add(d)
	for passes := 0; !r.now.IsZero() && r.now.Before(end); passes++ {
		if passes > 30 {
			r.t.Fatal("the leader does not come to rest")
		}
		r.feed(r.x, r.now)
		if r.carryOut(r.x.decided(r.now)) == "" {
			r.now = r.x.deadline(r.now)
		}
	}
	r.now = end
	rec, err := registry.Decode[registry.Dataset](r.records(registry.Single(registry.DatasetKey("data")))[0])
	must(r.t, err)
	return rec
}

func TestVolumeStandbyIsJudgedAgain(t *testing.T) {
	r := newReplicated(t)
	r.say("unit x.service launched MemoryMax=2G Prefer=zone=b")
	if r.pass(time.Hour); len(r.records(registry.Single(registry.AssignmentKey("m3", "x.service")))) == 0 {
		t.Fatal("a unit that fits elsewhere has taken the standby's memory")
	}
	r.say("unit y.service launched MemoryMax=2G")
	if d := r.pass(time.Hour); len(d.Unready) > 0 {
		t.Fatal(d)
	}
	r.say("unit z.service launched MemoryMax=2G")
	if d := r.pass(time.Hour); !strings.Contains(d.Unready["m2"], "2 GiB of memory free") || len(d.Standbys) != 1 {
		t.Fatal(d)
	}
	r.say(`unit x.service inactive g2
		unit y.service inactive g2`)
	r.pass(time.Hour)
	r.say(`observed m3 x.service inactive gone g2
		observed m3 y.service inactive gone g2`)
	if d := r.pass(time.Hour); !slices.Equal(d.Standbys, []string{"m2", "m3"}) {
		t.Errorf("once m3 has room: %v", d)
	}
}

func TestVolumeStandbyNeedsTheImage(t *testing.T) {
	r := newReplicated(t)
	report := registry.ImageReportsOf("m2") + registry.StandbyImageID("r.test/db:1")
	r.put(report, &registry.ImageReport{Problem: "denied"})
	if d := r.pass(time.Minute); d.Unready["m2"] != "lacks the image r.test/db:1: denied" || !slices.Equal(d.ImageUsers, []string{"db.service"}) {
		t.Error(d)
	}
	r.put(report, &registry.ImageReport{Bytes: 1, Problem: "no space"})
	if d := r.pass(time.Minute); d.Unready["m2"] != "has the image r.test/db:1, but can't reserve it: no space" {
		t.Error(d)
	}
	r.put(report, &registry.ImageReport{Digest: "sha256:1"})
	if d := r.pass(time.Minute); len(d.Unready) > 0 {
		t.Error(d)
	}
}

// The ingress asks the primary for confirmations. A stored record may lack the address.
func TestOrderHasThePrimarysAddress(t *testing.T) {
	r := newReplicated(t)
	d := r.pass(time.Minute)
	delete(d.Addresses, d.Primary)
	r.commit(d.Puts("data")...)
	d = r.pass(time.Minute)
	if _, has := d.Addresses[d.Primary]; !has {
		t.Error(d)
	}
}

// A unit that is not restarted keeps the count of its earlier crashes.
func TestBackupSecretIsNotBlamedForItsUnit(t *testing.T) {
	r := newRotation(t, "machine m4 volume-pool=btrfs\nunit db.service launched Volume=data Backup=daily BackupSecret=key")
	r.set(1, bothAt(2))
	x := r.index(nil)
	r.known = map[string]registry.Revision{}
	for i := range 10 {
		now := r.now.Add(time.Duration(i) * time.Minute)
		r.feed(x, now)
		if did := r.carryOut(x.decided(now)); strings.Contains(did, "taken back") {
			t.Fatal(did)
		}
		r.say("observed m4 db.service active g2 restarts=1")
	}
}

func TestAnOutdatedMachineGetsNoNewCopy(t *testing.T) {
	const pool = " fences volume-pool=btrfs"
	for _, tt := range []struct{ about, given, then, want string }{
		{"before the floor rises, the previous release will do", "", "", "m2"},
		{"afterwards it won't", "floor", "", ""},
		{"but another machine will", "floor\nmachine m3" + pool, "", "m3"},
		{"and so will the upgraded one", "floor", "machine m2" + pool, "m2"},
		{"a copy stays while no other machine takes it", "", "floor", "m2"},
	} {
		machines := "machine m1" + pool + "\nmachine m2" + pool + " previous\n" + tt.given
		r := &replicated{now: start, world: newWorld(t, machines)}
		text := []byte("[Container]\nImage=db\nVolume=data:/d\n[X-Cluster]\nCopies=2\n")
		r.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		r.say("unit db.service launched file=" + string(unit.HashOf(text)))
		r.x = r.index(nil)
		d := r.pass(time.Minute)
		r.put(registry.ReplicaReportsOf("m1")+"data",
			&registry.DatasetReplica{Volumes: d.Volumes, Term: d.Term, Live: d.Term})
		r.pass(time.Minute)
		r.say("observed m1 db.service active\n" + tt.then)
		if d := r.pass(time.Minute); strings.Join(d.Standbys, " ") != tt.want {
			t.Errorf("%s: %v", tt.about, d)
		}
	}
}
