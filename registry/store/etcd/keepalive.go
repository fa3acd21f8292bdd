package etcd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	keepAliveTry   = time.Second
	keepAlivePause = 100 * time.Millisecond
	keepAliveIdle  = time.Minute // after which a stream that nobody uses ends
	keepAliveKept  = 4           // streams that are open and not in use, of one connection
)

// KeepAlive implements registry.Leases. Each of its tries may go to another endpoint.
func (s *Store) KeepAlive(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	c := s.begin(ctx)
	defer c.cancel()
	for {
		resp, err := s.conn.KeepAlive(c, &etcdserverpb.LeaseKeepAliveRequest{ID: int64(id)})
		if err == nil && resp.TTL <= 0 {
			err = rpctypes.ErrLeaseNotFound
		}
		if err == nil {
			return time.Duration(resp.TTL) * time.Second, nil
		}
		if c.Err() == nil && errors.Is(c.failed("", err), registry.ErrNoAnswer) {
			c.attempts.last = err
			backoff.Sleep(c, keepAlivePause)
			continue
		}
		return 0, c.failed(fmt.Sprintf("keep lease %x", int64(id)), err)
	}
}

// aliveStream is a stream for keep-alives. It stays open from one to the next:
// opening it costs both sides several times what the message does, and a gate
// has thousands of machines.
type aliveStream struct {
	etcdserverpb.Lease_LeaseKeepAliveClient
	cancel context.CancelFunc
	unused *time.Timer // calls cancel
}

// KeepAlive is one round trip, of a second at most. Unlike clientv3's it neither
// spins without a connection nor hangs on a dead one. A stream from before that has
// broken since is not a reason to fail.
func (c *Connection) KeepAlive(ctx context.Context, r *etcdserverpb.LeaseKeepAliveRequest) (*etcdserverpb.LeaseKeepAliveResponse, error) {
	if c.stall.isStalled() {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, keepAliveTry)
	defer cancel()
	select {
	case open := <-c.alive:
		if open.unused.Stop() {
			if resp, err := c.keepAliveOn(ctx, open, r); err == nil || ctx.Err() != nil {
				return resp, err
			}
		}
	default:
	}
	streaming, end := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
	opened := context.AfterFunc(ctx, end)
	client, err := c.Lease.LeaseKeepAlive(streaming)
	if !opened() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		end()
		return nil, err
	}
	return c.keepAliveOn(ctx, &aliveStream{client, end, time.AfterFunc(keepAliveIdle, end)}, r)
}

// keepAliveOn does the round trip on a stream, and keeps that for the next one
// if it worked.
func (c *Connection) keepAliveOn(ctx context.Context, stream *aliveStream, r *etcdserverpb.LeaseKeepAliveRequest) (resp *etcdserverpb.LeaseKeepAliveResponse, err error) {
	intime := context.AfterFunc(ctx, stream.cancel)
	if err = stream.Send(r); err == nil {
		resp, err = stream.Recv()
	}
	if !intime() {
		return nil, ctx.Err()
	}
	if err != nil {
		stream.cancel()
		return nil, err
	}
	stream.unused.Reset(keepAliveIdle)
	select {
	case c.alive <- stream:
	default:
		stream.cancel()
	}
	return resp, nil
}
