package history

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestManyStopsDisplaceNoSnapshotThatARollbackUses(t *testing.T) {
	var all, needed []Snapshot
	take := func(label string) Snapshot {
		s, ok := Parse(Snapshot{Taken: time.Unix(int64(len(all)), 0), Kind: Release, Release: label}.String())
		if !ok {
			t.Fatalf("%s is no name", s)
		}
		all = append(all, s)
		return s
	}
	for release := range 10 {
		id := strconv.Itoa(release)
		needed = append(needed, take(id), take(StopLabel(id, "db.service")))
		for instance := range 12 {
			take(StopLabel(id, strconv.Itoa(instance)))
		}
	}
	expired := Expired(all, time.Unix(1000, 0), true)
	for _, s := range needed {
		if slices.Contains(expired, s) {
			t.Errorf("%s has expired", s)
		}
	}
	if kept := len(all) - len(expired); kept != 30 {
		t.Errorf("%d snapshots are kept, want 30", kept)
	}
}
