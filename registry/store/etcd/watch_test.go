package etcd

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
)

// scriptedWatcher gives each watch the same responses, and then nothing.
type scriptedWatcher struct {
	clientv3.Watcher
	responses []clientv3.WatchResponse
}

func (s scriptedWatcher) Watch(ctx context.Context, _ string, _ ...clientv3.OpOption) clientv3.WatchChan {
	out := make(chan clientv3.WatchResponse, len(s.responses))
	for _, r := range s.responses {
		out <- r
	}
	context.AfterFunc(ctx, func() { close(out) })
	return out
}

// A follower drops events that are older than what it knows, so it must be told to list again.
func TestWatchEndsIfProgressHasOvertakenEvents(t *testing.T) {
	progress := func(revision int64) clientv3.WatchResponse {
		return clientv3.WatchResponse{Header: &etcdserverpb.ResponseHeader{Revision: revision}}
	}
	put := func(revision int64) clientv3.WatchResponse {
		r := progress(revision)
		r.Events = []*clientv3.Event{{Kv: &mvccpb.KeyValue{Key: []byte("a"), ModRevision: revision}}}
		return r
	}
	const last = 9
	for _, row := range []struct {
		name      string
		responses []clientv3.WatchResponse
		want      error
	}{
		{"in order", []clientv3.WatchResponse{put(2), progress(3), put(4), put(last)}, nil},
		{"an older event", []clientv3.WatchResponse{progress(3), put(2), put(last)}, registry.ErrCompacted},
		{"an event of the same revision", []clientv3.WatchResponse{progress(3), put(3), put(last)}, registry.ErrCompacted},
	} {
		client := clientv3.NewCtxClient(t.Context())
		client.Watcher = scriptedWatcher{responses: row.responses}
		store := NewStore(&Connection{Client: client, toGates: true}, "")
		var got error
		for c := range store.Watch(t.Context(), registry.Single("a"), 1) {
			if got = c.Err; c.Revision == last {
				break
			}
		}
		if !errors.Is(got, row.want) {
			t.Errorf("%s: the watch ends with %v, want %v", row.name, got, row.want)
		}
	}
}

// busyEtcd is at revision 3, and key "b" was written at revision 2. Like etcd, it queues progress
// notifications apart from the confirmations of new watches, and here the confirmation always goes
// first. The stream breaks once, just before the event would be sent.
type busyEtcd struct {
	etcdserverpb.UnimplementedWatchServer
	breakWith error
	hasBroken atomic.Bool
	received  chan struct{} // gets a value for each request
}

func (e *busyEtcd) Watch(stream etcdserverpb.Watch_WatchServer) error {
	send := func(r *etcdserverpb.WatchResponse) {
		r.Header = &etcdserverpb.ResponseHeader{Revision: 3}
		_ = stream.Send(r) // Recv fails, too
	}
	progressQueued := false
	for id := int64(0); ; id++ {
		request, err := stream.Recv()
		if err != nil {
			return err
		}
		e.received <- struct{}{}
		create := request.GetCreateRequest()
		if create == nil {
			progressQueued = request.GetProgressRequest() != nil
			continue
		}
		send(&etcdserverpb.WatchResponse{WatchId: id, Created: true})
		if progressQueued {
			send(&etcdserverpb.WatchResponse{WatchId: clientv3.InvalidWatchID})
		}
		if string(create.Key) != "b" || create.StartRevision > 2 {
			continue
		}
		if !e.hasBroken.Swap(true) {
			return e.breakWith
		}
		written := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: create.Key, ModRevision: 2}}
		send(&etcdserverpb.WatchResponse{WatchId: id, Events: []*mvccpb.Event{written}})
	}
}

// connect returns a connection with etcd's real client, which blocks the clock of synctest.
func (e *busyEtcd) connect(ctx context.Context) *Connection {
	conn := &Connection{Client: clientv3.NewCtxClient(ctx), Watch: adapter.WatchServerToWatchClient(e)}
	conn.Client.Watcher = clientv3.NewWatchFromWatchClient(conn.Watch, conn.Client)
	return conn
}

func TestWatchLosesNoEventToTheProgressOfAnotherWatch(t *testing.T) {
	for name, breakWith := range map[string]error{
		"etcd's client resumes": status.Error(codes.Unavailable, "connection reset"),
		"the store resumes":     rpctypes.ErrGRPCNoLeader,
	} {
		t.Run(name, func(t *testing.T) {
			server := &busyEtcd{breakWith: breakWith, received: make(chan struct{}, 100)}
			conn := server.connect(t.Context())
			defer conn.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			awaitRequest := func() {
				select {
				case <-server.received:
				case <-ctx.Done():
					t.Fatal("etcd gets no request")
				}
			}
			store := NewStore(conn, "")
			store.Watch(ctx, registry.Single("a"), 2)
			awaitRequest()
			if err := store.Progress(ctx); err != nil {
				t.Fatal(err)
			}
			awaitRequest()
			first := <-store.Watch(ctx, registry.Single("b"), 1)
			if len(first.Events) != 1 || first.Revision != 2 {
				t.Errorf("the watch begins with %+v, want the event of revision 2", first)
			}
		})
	}
}
