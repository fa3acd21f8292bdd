package history

import (
	"slices"
	"testing"
	"time"
)

func numbered(kind Kind, n int) (all []Snapshot) {
	for i := range n {
		all = append(all, Snapshot{Taken: time.Unix(int64(i), 0).UTC(), Kind: kind})
	}
	return all
}

func TestOnlyNamedSnapshotsAreObsolete(t *testing.T) {
	own := numbered(Manual, 3)
	offer := Offer{Deleted: Names(own[:1]), Has: Names(own[1:2])}
	for _, row := range []struct {
		name    string
		offer   Offer
		dropped bool
		want    []Snapshot
	}{
		{"a standby follows deletions", offer, false, own[:1]},
		{"a dropped machine keeps what the holder lacks", offer, true, own[:2]},
		{"a holder without snapshots deletes none", Offer{}, false, nil},
		{"nor on a dropped machine", Offer{}, true, nil},
	} {
		if got := row.offer.Obsolete(own, row.dropped); !slices.Equal(got, row.want) {
			t.Errorf("%s: got %v", row.name, got)
		}
	}
}

func TestNeighborsAreTheNearestThatTheStandbyHas(t *testing.T) {
	offer := Offer{Has: []string{"a", "b", "c", "d", "e", "f", "g", "h"}}
	replies := []Reply{Wants, Has, Has, Wants, Declines, Has, Has, Wants}
	for i, want := range map[int]string{0: "-b", 3: "c-g", 7: "g-"} {
		if older, newer := offer.Neighbors(i, replies, func(name string) bool { return name != "f" }); older+"-"+newer != want {
			t.Errorf("%s is between %q and %q, want %s", offer.Has[i], older, newer, want)
		}
	}
}

func TestExpiryDoesNotDisplaceAManualDeletion(t *testing.T) {
	manual, hourly := numbered(Manual, 1), numbered(Hourly, 2*deletedMax)
	deleted := NoteDeleted(nil, manual...)
	for _, s := range hourly {
		deleted = NoteDeleted(deleted, s, s)
	}
	if want := Names(slices.Concat(manual, hourly[deletedMax:])); !slices.Equal(deleted, want) {
		t.Errorf("got %v", deleted)
	}
}
