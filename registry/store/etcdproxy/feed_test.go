package etcdproxy

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// TestFeed_FindsWhoWatches: of random ranges, each that holds a key is told of it,
// once, and no other.
func TestFeed_FindsWhoWatches(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func() string {
		b := make([]byte, 1+r.IntN(5))
		for i := range b {
			b[i] = "/0ab"[r.IntN(4)]
		}
		return string(b)
	}
	f := newFeed(nil, registry.Range{}, nil)
	must(t, f.open(t.Context(), &etcdserverpb.ResponseHeader{Revision: 1}))
	var all []*watcher
	for range 2000 {
		w := &watcher{viewer: &viewer{arrived: make(chan struct{}, 1), behind: make(chan struct{})}}
		switch from := text(); r.IntN(3) {
		case 0:
			w.span = registry.Single(from)
		case 1:
			w.span = registry.Prefix(from)
		default:
			if w.span = (registry.Range{From: from, To: text()}); w.span.To <= from {
				continue // which no machine may ask for
			}
		}
		f.add(w)
		w.viewer.waiting = nil
		all = append(all, w)
	}
	for revision := int64(2); revision < 500; revision++ {
		key := text()
		f.tell(&etcdserverpb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}}}})
		for _, w := range all {
			told := 0
			for _, r := range w.viewer.waiting {
				told += len(r.Events)
			}
			if want := w.span.Contains(key); told > 1 || (told == 1) != want {
				t.Fatalf("%q: the watcher of %q was told %d times, want %v", key, w.span, told, want)
			}
			w.viewer.waiting = nil
		}
	}
	f.remove(all...)
	if len(f.watchers) > 0 {
		t.Errorf("%d homes are left when nobody watches", len(f.watchers))
	}
}

// TestFeed_Remembers: a watch that begins in the past is told all that it missed
// of its keys, or that this is no longer known.
func TestFeed_Remembers(t *testing.T) {
	f := newFeed(nil, registry.Range{}, nil)
	must(t, f.open(t.Context(), &etcdserverpb.ResponseHeader{Revision: 10}))
	const last = 3 * historyMax
	for revision := int64(11); revision <= last; revision++ {
		key := []byte("a/x")
		if revision%10 == 0 {
			key = []byte("b/x")
		}
		f.tell(&etcdserverpb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: key, ModRevision: revision}}}})
	}
	if n := len(f.history); n < historyMax/2 || n > historyMax {
		t.Errorf("%d events are kept, want between %d and %d", n, historyMax/2, historyMax)
	}
	for _, start := range []int64{11, f.first - 1, f.first, last - 99, last + 1} {
		v := &viewer{arrived: make(chan struct{}, 1)}
		f.add(&watcher{viewer: v, span: registry.Prefix("b/"), start: start})
		answer := v.waiting[len(v.waiting)-1]
		if start < f.first {
			if answer.CompactRevision != f.first || !answer.Canceled {
				t.Errorf("a watch from %d, where %d is the first known: %v", start, f.first, answer)
			}
			continue
		}
		var want []int64
		for revision := start; revision <= last; revision++ {
			if revision%10 == 0 {
				want = append(want, revision)
			}
		}
		if len(answer.Events) != len(want) {
			t.Fatalf("a watch from %d was told %d events, want %d", start, len(answer.Events), len(want))
		}
		for i, e := range answer.Events {
			if e.Kv.ModRevision != want[i] {
				t.Fatalf("a watch from %d: event %d is of revision %d, want %d", start, i, e.Kv.ModRevision, want[i])
			}
		}
	}
	large := make([]byte, 1<<20)
	for revision := int64(last + 1); revision <= last+100; revision++ {
		f.tell(&etcdserverpb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("files/x"), Value: large, ModRevision: revision}}}})
		if f.kept > historyBytesMax || len(f.history) > 0 && f.kept < size(f.history[0]) {
			t.Fatalf("%d events of %d bytes are kept, want at most %d", len(f.history), f.kept, historyBytesMax)
		}
	}
}

// TestFeed_ForgetsOldEvents: with a change every second, the history stops growing long before it is full.
func TestFeed_ForgetsOldEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const least = int(historyTime / time.Second)
		f := newFeed(nil, registry.Range{}, nil)
		must(t, f.open(t.Context(), &etcdserverpb.ResponseHeader{}))
		for told := 1; told <= 10*least; told++ {
			change := &mvccpb.KeyValue{Key: []byte("a/x"), ModRevision: int64(told)}
			f.tell(&etcdserverpb.WatchResponse{Events: []*mvccpb.Event{{Kv: change}}})
			if n := len(f.history); n < min(told, least) || n > 2*least {
				t.Fatalf("%d of %d events are kept, want between %d and %d", n, told, least, 2*least)
			}
			if oldest := f.history[0].Kv.ModRevision; oldest != f.first {
				t.Fatalf("a watch may begin at %d, and the history begins at %d", f.first, oldest)
			}
			time.Sleep(time.Second)
		}
	})
}

// TestFeed_BeginsWhileHistoryIsCut has watches begin while the registry is restored
// to where the feed began, again and again.
func TestFeed_BeginsWhileHistoryIsCut(t *testing.T) {
	f := newFeed(nil, registry.Range{}, nil)
	must(t, f.open(t.Context(), &etcdserverpb.ResponseHeader{Revision: 10}))
	var cutting sync.WaitGroup
	cutting.Go(func() {
		for range 2000 {
			for revision := int64(11); revision < 60; revision++ {
				f.tell(&etcdserverpb.WatchResponse{Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("a/x"), ModRevision: revision}}}})
			}
			f.skip(10)
		}
	})
	for range 20_000 {
		f.add(&watcher{viewer: &viewer{arrived: make(chan struct{}, 1), behind: make(chan struct{})}, span: registry.Single("b"), start: 11})
	}
	cutting.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scriptedEtcd answers a watch with its responses, and ends the stream.
type scriptedEtcd struct {
	etcdserverpb.UnimplementedWatchServer
	responses []*etcdserverpb.WatchResponse
}

func (e *scriptedEtcd) Watch(stream etcdserverpb.Watch_WatchServer) error {
	if _, err := stream.Recv(); err != nil {
		return err
	}
	for _, r := range e.responses {
		if err := stream.Send(r); err != nil {
			return err
		}
	}
	return nil
}

func TestFeed_LosesNoEventToEarlyProgress(t *testing.T) {
	now := &etcdserverpb.ResponseHeader{Revision: 3}
	server := &scriptedEtcd{responses: []*etcdserverpb.WatchResponse{
		{Header: now, WatchId: clientv3.InvalidWatchID},
		{Header: now, Created: true},
		{Header: now, Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("a"), ModRevision: 2}}}},
	}}
	f := newFeed(&etcd.Connection{Watch: adapter.WatchServerToWatchClient(server)}, registry.Range{}, nil)
	must(t, f.open(t.Context(), &etcdserverpb.ResponseHeader{Revision: 1}))
	machine := &viewer{}
	f.add(&watcher{viewer: machine, span: registry.Single("a")})
	machine.waiting = nil
	ended := f.follow(t.Context())
	if len(machine.waiting) != 1 || len(machine.waiting[0].Events) != 1 {
		t.Errorf("the machine is sent %v, want the event; the stream ended with %v", machine.waiting, ended)
	}
}
