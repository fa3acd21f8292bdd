package etcdproxy

import (
	"errors"
	"io"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
)

// unreadMax is how many bytes may wait for a machine that doesn't read them.
const unreadMax = 4 << 20

// watches is etcd's Watch service, within each machine's rights. What it sends
// comes from the gate's feed.
type watches struct {
	etcdserverpb.UnimplementedWatchServer
	gate *Gate
}

func (s *watches) Watch(stream etcdserverpb.Watch_WatchServer) error {
	v := newViewer(s.gate, stream)
	ended := make(chan error, 2)
	go func() { ended <- v.requests() }() // both end with the stream, after this returns
	go func() { ended <- v.responses() }()
	select {
	case err := <-ended:
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	case <-stream.Context().Done():
		return status.FromContextError(stream.Context().Err()).Err()
	case <-v.behind:
		return status.Errorf(codes.Unavailable, "%d MiB were not read in time", unreadMax>>20)
	}
}

// viewer is one stream of a machine, and its watches.
type viewer struct {
	gate    *Gate
	machine registry.MachineID
	stream  etcdserverpb.Watch_WatchServer
	watches map[int64]*watcher // used by requests only
	next    int64              // the next watch's number; used by requests only
	latest  int64              // the revision that a watch begins at; used by the feed

	arrived chan struct{}
	behind  chan struct{} // closed when the machine doesn't read what it is sent
	mu      sync.Mutex
	waiting []*etcdserverpb.WatchResponse
	unread  int // bytes not yet sent, about; -1 once behind is closed
}

func newViewer(g *Gate, stream etcdserverpb.Watch_WatchServer) *viewer {
	return &viewer{gate: g, machine: machineOf(stream.Context()), stream: stream, watches: make(map[int64]*watcher),
		arrived: make(chan struct{}, 1), behind: make(chan struct{})}
}

// push hands over a response without waiting for the machine. A machine that is
// too far behind gets no more, and has to reconnect.
func (v *viewer) push(r *etcdserverpb.WatchResponse) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.unread < 0:
		return
	case v.unread > unreadMax:
		v.waiting, v.unread = nil, -1
		close(v.behind)
		return
	}
	v.waiting = append(v.waiting, r)
	v.unread += weight(r)
	select {
	case v.arrived <- struct{}{}:
	default:
	}
}

// weight is about how many bytes a response takes.
func weight(r *etcdserverpb.WatchResponse) int {
	n := 256
	for _, e := range r.Events {
		n += size(e)
	}
	return n
}

// responses sends what is waiting until the stream ends.
func (v *viewer) responses() error {
	for {
		select {
		case <-v.stream.Context().Done():
			return v.stream.Context().Err()
		case <-v.arrived:
		}
		v.mu.Lock()
		now := v.waiting
		v.waiting = nil
		v.mu.Unlock()
		for _, r := range now {
			if err := v.stream.Send(r); err != nil {
				return err
			}
			v.mu.Lock()
			if v.unread >= 0 {
				v.unread -= weight(r)
			}
			v.mu.Unlock()
		}
	}
}

// requests begins and ends watches until the stream does.
func (v *viewer) requests() error {
	feed := v.gate.feed
	defer feed.leave(v)
	for {
		request, err := v.stream.Recv()
		if err != nil {
			return err
		}
		select {
		case <-feed.opened:
		case <-v.stream.Context().Done():
			return v.stream.Context().Err()
		}
		switch {
		case request.GetCreateRequest() != nil:
			v.create(request.GetCreateRequest())
		case request.GetCancelRequest() != nil:
			v.cancel(request.GetCancelRequest().GetWatchId())
		case request.GetProgressRequest() != nil:
			feed.progress(v)
		}
	}
}

func (v *viewer) create(r *etcdserverpb.WatchCreateRequest) {
	if refusal := v.check(r); refusal != nil {
		v.push(refused(refusal))
		return
	}
	w := &watcher{viewer: v, id: v.next, span: registry.Range{From: string(r.GetKey()), To: string(r.GetRangeEnd())}, start: r.GetStartRevision()}
	if !v.gate.feed.reaches(v.stream.Context(), w.start) {
		w.start = 1 // it is told that it has to list again
	}
	v.next++
	v.watches[w.id] = w
	v.gate.feed.add(w)
}

// check returns why a watch isn't made.
func (v *viewer) check(r *etcdserverpb.WatchCreateRequest) error {
	switch {
	case !v.gate.rights(v.machine).mayRead(r.GetKey(), r.GetRangeEnd()):
		return v.gate.refuse(v.machine, "watch %s", span(r.GetKey(), r.GetRangeEnd()))
	case len(v.watches) >= watchesMax:
		return v.gate.refuse(v.machine, "have more than %d watches on a stream", watchesMax)
	case r.GetPrevKv() || r.GetProgressNotify() || len(r.GetFilters()) > 0 || r.GetWatchId() != 0:
		return v.gate.refuse(v.machine, "watch with former values, regular progress, filters or a number of its own")
	}
	return nil
}

func (v *viewer) cancel(id int64) {
	w := v.watches[id]
	if w == nil {
		return
	}
	delete(v.watches, id)
	v.gate.feed.remove(w)
	v.push(&etcdserverpb.WatchResponse{Header: &etcdserverpb.ResponseHeader{}, WatchId: id, Canceled: true})
}

// refused is etcd's response for a watch that it doesn't make.
func refused(why error) *etcdserverpb.WatchResponse {
	return &etcdserverpb.WatchResponse{
		Header:       &etcdserverpb.ResponseHeader{},
		WatchId:      clientv3.InvalidWatchID,
		Created:      true,
		Canceled:     true,
		CancelReason: status.Convert(why).Message(),
	}
}
