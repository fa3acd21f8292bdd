package imagehosts

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

func TestOrdersFollowTheStandbys(t *testing.T) {
	const machines = "a:has b:has c"
	image := "docker.io/library/db:1@" + digest
	d := &registry.Dataset{Primary: "a", Standbys: []string{"b"}, Images: []string{image}}
	orderOn := func(m registry.MachineID) string { return registry.StandbyImagesOf(m) + registry.StandbyImageID(image) }
	if ops := PlanStandbys(cluster(t, pushed(), machines).View); len(ops) > 0 {
		t.Errorf("without a dataset: %v", ops)
	}
	first := PlanStandbys(cluster(t, pushed(), machines, d.Puts("db")...).View)
	if len(first) != 2 || first[0].Key != registry.ImagesInUseKey || first[1].Key != orderOn("b") {
		t.Fatalf("at first: %v", first)
	}
	p := cluster(t, pushed(), machines, append(d.Puts("db"), first...)...)
	if ops, changes := PlanStandbys(p.View), Plan(State{Snapshot: p}); len(ops)+len(changes) > 0 {
		t.Errorf("at rest: %v, %v", ops, changes)
	}
	d.Standbys = []string{"c"}
	ops := PlanStandbys(cluster(t, pushed(), machines, append(d.Puts("db"), first...)...).View)
	if len(ops) != 2 || ops[0].Delete.From != orderOn("b") || ops[1].Key != orderOn("c") {
		t.Errorf("with another standby: %v", ops)
	}
}

func TestOnlyAStandbyIsGivenTheImage(t *testing.T) {
	text := []byte("[Container]\nImage=app:1\n")
	d := &registry.Dataset{Primary: "a", Standbys: []string{"b"}, Dropped: []string{"c"}, ImageUsers: []string{"db.service", "gone.service"}}
	u := &registry.Unit{File: string(unit.HashOf(text)), Images: map[string]string{"app:1": digest, "docker.io/library/app:1": digest}}
	p := cluster(t, pushed(), "a b c d", append(d.Puts("db"),
		registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text}, registry.Op{Key: registry.UnitKey("db.service"), Value: registry.Encode(u)})...)
	p.Files = status.NewFiles()
	ref, _ := run.ParseImage("app:1@" + digest)
	for m, want := range map[registry.MachineID]images.Need{"b": images.NeedsPushed, "c": images.NoNeed, "d": images.NoNeed} {
		if got := images.NeedOf(p, m, ref); got != want {
			t.Errorf("%s: got %v, want %v", m, got, want)
		}
	}
}
