package etcd_test

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry/store/etcd"
)

// etcd compacts a log of over 100 entries as soon as it has replayed it, and tells raft only then.
// An election in between made raft panic.
func TestSoleVoterIsElectedAfterItsReplay(t *testing.T) {
	config := newAuthority(t).member(t, "m1", 0)
	first, err := etcd.StartMember(t.Context(), config)
	must(t, err)
	awaitReady(t, first)
	_, err = first.Client().MemberAddAsLearner(t.Context(), []string{"https://127.0.0.1:1"})
	must(t, err)
	for i := range 150 {
		_, err := first.Client().Put(t.Context(), fmt.Sprint("key", i), "value")
		must(t, err)
	}
	must(t, first.Stop(t.Context()))
	for range 30 {
		m, err := etcd.StartMember(t.Context(), config)
		must(t, err)
		m.ElectWithoutPause()
		awaitReady(t, m)
		eventually(t, "etcd shows raft's state", func() (string, bool) { return "", m.HasReplayed() })
		must(t, m.Stop(t.Context()))
	}
}
