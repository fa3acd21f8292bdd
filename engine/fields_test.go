package engine

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// Clients read these fields. They parse the text only if a field is missing, which would
// hide an engine that forgets one.
func TestRecordsSayInFieldsWhatTheirTextsSay(t *testing.T) {
	const db = "\nmachine m1\nassigned m1 db.service launched g1\nobserved m1 db.service active g1\n"
	const withApp = db + "unit app.service launched g1 Requires=db.service\nassigned m1 app.service launched g1\nobserved m1 app.service active g1\n"
	written := func(key string, steps ...string) registry.Record {
		w := newWorld(t, "")
		x, now := w.index(nil), start
		for _, given := range steps {
			w.say(given)
			for range 4 {
				w.feed(x, now)
				w.carryOut(x.decided(now))
				now = now.Add(2 * time.Second)
			}
		}
		found := w.records(registry.Single(key))
		if len(found) == 0 {
			t.Fatalf("%q: there is no %s", steps, key)
		}
		return found[0]
	}
	pending := func(steps ...string) *registry.Pending {
		p, _ := registry.Decode[registry.Pending](written(registry.PendingKey("db.service"), steps...))
		return p
	}
	if p := pending("unit db.service launched g1"+db, "machine m1 drained"); p.Blocker == "" || p.Text != "it should leave m1, but "+p.Blocker {
		t.Errorf("a unit with nowhere to go: %v", p)
	}
	if p := pending("machine m2\nunit db.service launched g1 MachineID=m1"+db, "machine m1 drained"); p.Blocker != "it is pinned by MachineID=m1" {
		t.Errorf("a pinned unit: %v", p)
	}
	if p := pending("unit db.service inactive g1 Nice=1"+withApp+"assigned m1 db.service loaded g1", "unit db.service inactive g2 MachineMetadata=disk=nvme"); !p.KeepsVersion {
		t.Errorf("a unit that keeps its version: %v", p)
	}
	u, _ := registry.Decode[registry.Unit](written(registry.UnitKey("db.service"), "unit db.service launched g1 Nice=1"+db, "unit db.service launched g2 MachineID=m9 was:Nice=1"))
	f := u.Rollout.GetFailure()
	if want := (&registry.RolloutFailure{Unit: "db.service", Cause: f.GetCause(), Unplaceable: true}); !proto.Equal(f, want) || u.Rollout.Failed != f.Text() {
		t.Errorf("a version that no machine takes: %v", u.Rollout)
	}
	u, _ = registry.Decode[registry.Unit](written(registry.UnitKey("alert@a.service"), "machine m1\nunit alert@.service inactive\nunit a.service launched OnFailure=alert@a.service"))
	if !u.History[0].Handler {
		t.Errorf("an instance made as a handler: %v", u)
	}
}
