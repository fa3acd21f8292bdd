package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// restarted returns the index of a new clusterd that is elected as soon as it has listed the
// registry. Its sweep has not reached any unit.
func (w *world) restarted(now time.Time) *index {
	x := w.index(nil)
	all := w.records(registry.Everything())
	x.Records.SetView(snapshot(all))
	clear(w.known)
	for _, rec := range all {
		w.known[rec.Key] = rec.Modified
		x.load(rec, now)
	}
	x.finishLoad(now)
	x.followAsStandby(now)
	x.resume()
	return x
}

func TestRestartedEngineAwaitsTheFenceOfARemovedMachine(t *testing.T) {
	const machines = "machine m2 fences at:192.0.2.2/24\nmachine m3 fences at:192.0.2.3/24\n"
	for options, want := range map[string]time.Duration{
		"Fencing=lease":                       15 * time.Second,
		"Fencing=lease Address=192.0.2.53/24": 15 * time.Second, // the first list does not read such a file
		"Fencing=none":                        0,
		"Fencing=none Address=192.0.2.53/24":  0,
	} {
		w := newWorld(t, machines+"unit db.service launched "+options+"\nassigned m1 db.service launched\nobserved m1 db.service active")
		w.put(registry.RemovedKey("m1"), &registry.Removed{})
		if waited := w.waitBeforeMove(); waited != want {
			t.Errorf("%s: the unit moves after %v, want %v", options, waited, want)
		}
	}
}

func TestRestartedEngineAwaitsTheRemovedMachinesOwnPromise(t *testing.T) {
	for name, tt := range map[string]struct {
		mark []byte
		want time.Duration
	}{
		"a longer lease":         {registry.Encode(&registry.Removed{FencesWithinMs: 45_000}), 45 * time.Second},
		"a shorter lease":        {registry.Encode(&registry.Removed{FencesWithinMs: 6_000}), 6 * time.Second},
		"a mark without promise": {[]byte("\x08\x01\x12\x05admin\x18\x01"), 15 * time.Second},
		"an unreadable mark":     {[]byte("damaged"), 15 * time.Second},
	} {
		w := newWorld(t, `machine m2 fences
			unit db.service launched Fencing=lease
			assigned m1 db.service launched
			observed m1 db.service active`)
		w.commit(registry.Op{Key: registry.RemovedKey("m1"), Value: tt.mark})
		if waited := w.waitBeforeMove(); waited != tt.want {
			t.Errorf("%s: the unit moves after %v, want %v", name, waited, tt.want)
		}
	}
}

// waitBeforeMove returns the time from an engine's restart to its first assignment.
func (w *world) waitBeforeMove() time.Duration {
	x := w.restarted(start)
	var waited time.Duration
	for ; waited < time.Minute; waited += time.Second {
		w.feed(x, start.Add(waited))
		if strings.Contains(w.carryOut(x.decided(start.Add(waited))), "put assignments/") {
			break
		}
	}
	return waited
}

func TestRestartedEngineKnowsTheAddressOfAnEarlierFile(t *testing.T) {
	w := newWorld(t, `machine m1 fences at:192.0.2.1/24
		machine m2 fences at:192.0.2.2/24
		unit a.service launched Address=192.0.2.53/24
		observed m1 a.service active
		unit b.service launched Address=192.0.2.53/24`)
	// The unit was stopped and has given up its address, but m1 has not carried that out.
	before := w.fileOf("a.service")
	next := string(w.file(nil))
	history := []*registry.UnitVersion{{File: next}, {File: before}}
	w.put(registry.UnitKey("a.service"),
		&registry.Unit{File: next, Target: registry.Target_LOADED, Generation: 2, History: history})
	w.say("assigned m1 a.service loaded g2")
	x := w.restarted(start)
	if got := w.carryOut(x.decided(start)); got != "" {
		t.Fatalf("while m1 has the address: %s", got)
	}
	w.say("observed m1 a.service inactive g2")
	w.feed(x, start)
	if got := w.carryOut(x.decided(start)); got != "put assignments/m2/b.service launched g1" {
		t.Errorf("once the address is free: %q", got)
	}
}

func TestRestartedEngineKnowsTheUsersOfADataset(t *testing.T) {
	w := newGroupWorld(t, groupDB+"unit dump.service launched g1 Volume=base")
	w.becomes("[base] on m1")
	w.say("unit db.service inactive g2 Copies=2 Volume=base") // no loaded unit has Copies= now
	w.becomes("[base] on m1")
	if got := w.carryOut(w.restarted(w.now).decided(w.now)); got != "" {
		t.Errorf("a cluster at rest got %s: %v", got, w.datasets())
	}
}
