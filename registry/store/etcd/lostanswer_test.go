package etcd

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
)

// silentCluster has one member. It drops some changes, makes the next, and answers none in time.
type silentCluster struct {
	clientv3.Cluster
	peerURLs []string
	drops    int
}

func (c *silentCluster) MemberList(context.Context, ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	return &clientv3.MemberListResponse{Members: []*etcdserverpb.Member{{ID: 1, Name: "m1", PeerURLs: c.peerURLs}}}, nil
}

func (c *silentCluster) MemberUpdate(_ context.Context, _ uint64, peerURLs []string) (*clientv3.MemberUpdateResponse, error) {
	if c.drops--; c.drops < 0 {
		c.peerURLs = peerURLs
	}
	return nil, context.DeadlineExceeded
}

func TestUnansweredChangeOfMembersIsReportedOnce(t *testing.T) {
	for drops, want := range map[int]int{0: 1, 3: 1, 1000: 0} {
		synctest.Test(t, func(t *testing.T) {
			store := mem.New(mem.Options{})
			machine := version.Current.MarkMachine(&registry.Machine{EtcdPeer: "10.0.0.2:7423"})
			_, err := store.Commit(t.Context(), nil, []registry.Op{
				{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test", MembersWanted: 1})},
				{Key: registry.MachineKey("m1"), Value: registry.Encode(machine)},
				{Key: registry.AliveKey("m1"), Value: registry.Encode(&registry.Alive{})},
			})
			if err != nil {
				t.Fatal(err)
			}
			var log bytes.Buffer
			m := Membership{
				Store: store, Precondition: registry.Precondition{Key: "absent"}, Log: slog.New(slog.NewTextHandler(&log, nil)),
				Cluster: &silentCluster{peerURLs: []string{"https://10.0.0.1:7423"}, drops: drops},
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			m.Run(ctx)
			if got := strings.Count(log.String(), `changed" step="follow the address of m1"`); got != want {
				t.Errorf("with %d dropped calls, the change is reported %d times, want %d:\n%s", drops, got, want, &log)
			}
		})
	}
}
