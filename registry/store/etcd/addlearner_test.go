package etcd

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// addingCluster records what etcd derives the IDs of new members from.
type addingCluster struct {
	clientv3.Cluster
	began time.Time
	ids   []string
}

func (c *addingCluster) MemberAddAsLearner(_ context.Context, urls []string) (*clientv3.MemberAddResponse, error) {
	c.ids = append(c.ids, fmt.Sprintf("%s in second %d", urls[0], time.Now().Unix()-c.began.Unix()))
	return &clientv3.MemberAddResponse{}, nil
}

func TestLearnerAtAFormerAddressGetsANewID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &addingCluster{began: time.Now()}
		m := Membership{Cluster: cluster}
		for _, url := range []string{"m2", "m2", "m3"} {
			time.Sleep(100 * time.Millisecond)
			if err := m.addLearner(t.Context(), url); err != nil {
				t.Fatal(err)
			}
		}
		want := []string{"m2 in second 0", "m2 in second 1", "m3 in second 1"}
		if !slices.Equal(cluster.ids, want) {
			t.Errorf("added %q, want %q", cluster.ids, want)
		}
	})
}
