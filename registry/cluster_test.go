package registry

import (
	"errors"
	"strings"
	"testing"
)

func TestWhichClusterRecordFreezes(t *testing.T) {
	record := func(id string, epoch uint64) Event {
		return Event{Record: Record{Key: ClusterKey, Value: Encode(&Cluster{Id: id, Epoch: epoch})}}
	}
	known := Identity{"c1", 2}
	for _, tt := range []struct {
		name       string
		seen, want Identity
		event      Event
		frozen     string // a part of the error; empty: there is none
		is         error
	}{
		{name: "the first record is accepted", event: record("c1", 2), want: known},
		{name: "the same record again", seen: known, event: record("c1", 2), want: known},
		{name: "a later epoch is remembered", seen: known, event: record("c1", 7), want: Identity{"c1", 7}},
		{name: "an earlier epoch", seen: known, event: record("c1", 1), want: known, frozen: "clusterd recover"},
		{name: "another cluster, at a later epoch", seen: known, event: record("c2", 7), want: known, frozen: "belongs to cluster c2", is: ErrOtherCluster},
		{name: "another cluster, at an earlier epoch", seen: known, event: record("c2", 1), want: known, frozen: "belongs to cluster c2", is: ErrOtherCluster},
		{name: "no record", seen: known, event: Event{Record: Record{Key: ClusterKey}, Deleted: true}, want: known, frozen: "no cluster record", is: ErrNoCluster},
		{name: "an unreadable record", seen: known, event: Event{Record: Record{Key: ClusterKey, Value: []byte{0xff}}}, want: known, frozen: ClusterKey},
	} {
		got, err := tt.seen.Check(tt.event)
		if got != tt.want || (err != nil) != (tt.frozen != "") || err != nil && !strings.Contains(err.Error(), tt.frozen) {
			t.Errorf("%s: got %v, %v; want %v, %q", tt.name, got, err, tt.want, tt.frozen)
		}
		for _, sentinel := range []error{ErrNoCluster, ErrOtherCluster} {
			if errors.Is(err, sentinel) != (tt.is == sentinel) {
				t.Errorf("%s: got %v, want an error that is %v", tt.name, err, tt.is)
			}
		}
	}
}
