package etcd_test

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/clusterd/clusterd/registry/store/etcd"
)

// streams counts those that are opened for keep-alives, and can break them.
type streams struct {
	etcdserverpb.LeaseClient
	opened int
	cut    context.CancelFunc
}

func (s *streams) LeaseKeepAlive(ctx context.Context, opts ...grpc.CallOption) (etcdserverpb.Lease_LeaseKeepAliveClient, error) {
	s.opened++
	ctx, s.cut = context.WithCancel(ctx)
	return s.LeaseClient.LeaseKeepAlive(ctx, opts...)
}

// TestKeepAlive_OnOneStream: keep-alives share a stream, and one that broke
// between them is replaced without anybody noticing.
func TestKeepAlive_OnOneStream(t *testing.T) {
	member := startMember(t, newAuthority(t).member(t, "m1", 0))
	awaitReady(t, member)
	conn := *member.Connection()
	counted := &streams{LeaseClient: conn.Lease}
	conn.Lease = counted
	store := etcd.NewStore(&conn, etcd.DefaultPrefix)
	lease, err := store.Grant(t.Context(), 0, time.Minute)
	must(t, err)
	for want := 1; want <= 3; want++ {
		for range 5 {
			if left, err := store.KeepAlive(t.Context(), lease); err != nil || left != time.Minute {
				t.Fatalf("%v left, error %v", left, err)
			}
		}
		if counted.opened != want {
			t.Fatalf("%d streams were opened, want %d", counted.opened, want)
		}
		counted.cut()
	}
}
