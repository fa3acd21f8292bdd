package etcdproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

const (
	historyMax      = 20_000   // events kept for clients that come back
	historyBytesMax = 16 << 20 // of them
	feedPause       = 100 * time.Millisecond

	// historyTime is how long events are kept at least, within those limits. A small cluster would
	// need hours to reach them, and its control machines' memory would grow all the while.
	historyTime = 5 * time.Minute
)

// feed follows all of the cluster's keys once, and hands each event to the
// watchers of its key: what an event costs doesn't grow with the number of
// machines.
type feed struct {
	etcd      *etcd.Connection
	log       *slog.Logger
	all       registry.Range // in etcd's own keys
	opened    chan struct{}  // closed once header is known
	following atomic.Bool    // etcd's watch is there

	sending sync.Mutex // holds stream, which takes one request at a time
	stream  etcdserverpb.Watch_WatchClient

	mu       sync.Mutex
	header   *etcdserverpb.ResponseHeader // with the revision up to which everything was sent
	first    int64                        // the oldest revision that a watch can begin at
	history  []*mvccpb.Event              // from first on
	kept     int                          // bytes of history
	cuts     int                          // how often some of it was forgotten
	watchers map[string][]*watcher        // by home
	asked    []*viewer                    // the viewers that asked for progress
	aging    moment                       // what came before it is forgotten historyTime later
}

// moment is a time, and the revision that came next.
type moment struct {
	at       time.Time
	revision int64
}

func newFeed(backend *etcd.Connection, all registry.Range, log *slog.Logger) *feed {
	return &feed{etcd: backend, log: log, all: all, opened: make(chan struct{}), watchers: make(map[string][]*watcher)}
}

// watcher is one watch of a viewer.
type watcher struct {
	viewer *viewer
	id     int64
	span   registry.Range
	start  int64           // the first revision it wants
	news   []*mvccpb.Event // of the response being sent
}

func (w *watcher) wants(e *mvccpb.Event) bool {
	if w.span.To == "" { // without Range.Contains, which would need a copy of the key
		return string(e.Kv.Key) == w.span.From && e.Kv.ModRevision >= w.start
	}
	return string(e.Kv.Key) >= w.span.From && string(e.Kv.Key) < w.span.To && e.Kv.ModRevision >= w.start
}

// size is about what an event takes, in bytes.
func size(e *mvccpb.Event) int { return 256 + len(e.Kv.Key) + len(e.Kv.Value) }

// home is the key, or the longest directory, that holds all of a range.
func home(r registry.Range) string {
	if r.To == "" {
		return r.From
	}
	shared := r.From
	if r.To != clientv3.GetPrefixRangeEnd(r.From) {
		n := 0
		for n < min(len(r.From), len(r.To)) && r.From[n] == r.To[n] {
			n++
		}
		shared = r.From[:n]
	}
	return shared[:strings.LastIndexByte(shared, '/')+1]
}

// at calls each with the watchers of every home that may hold key.
func (f *feed) at(key []byte, each func([]*watcher)) {
	each(f.watchers[""])
	for i, c := range key {
		if c == '/' || i == len(key)-1 {
			each(f.watchers[string(key[:i+1])])
		}
	}
}

// run follows the keys until ctx ends. Its only error is registry.ErrRestored.
func (f *feed) run(ctx context.Context) error {
	told := false
	for ctx.Err() == nil {
		err := f.follow(ctx)
		if errors.Is(err, registry.ErrRestored) {
			return err
		}
		if f.following.Swap(false) {
			told = false
		} else if !told && ctx.Err() == nil {
			f.log.Warn("gate can't follow the cluster store: machines are sent to other gates", "error", err)
			told = true
		}
		select {
		case <-ctx.Done():
		case <-time.After(feedPause):
		}
	}
	return nil
}

// follow goes on from where the last watch ended, until this one ends. It speaks
// etcd's protocol itself: everything that is sent to machines goes through here,
// and etcd's client would hand it from goroutine to goroutine first.
func (f *feed) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := f.etcd.Watch.Watch(clientv3.WithRequireLeader(ctx))
	if err != nil {
		return err
	}
	create := &etcdserverpb.WatchCreateRequest{Key: []byte(f.all.From), RangeEnd: []byte(f.all.To)}
	if f.header != nil { // only this goroutine writes it
		// Not the next revision: etcd reports no progress to a watch that waits for a future one.
		create.StartRevision = f.header.Revision
	}
	f.sending.Lock()
	f.stream = stream
	f.sending.Unlock()
	if err := f.ask(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	created := false
	for {
		news, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case news.CompactRevision != 0:
			f.skip(news.CompactRevision)
			return rpctypes.ErrCompacted
		case news.Canceled:
			return errors.New(news.CancelReason)
		case news.Created:
			if err := f.open(ctx, news.Header); err != nil {
				return err
			}
			f.following.Store(true)
			created = true
		case !created:
			// etcd holds events back until it has confirmed the watch, but not progress. With that
			// revision, the feed would drop those events as already sent.
		default:
			f.tell(news)
		}
	}
}

func (f *feed) ask(r *etcdserverpb.WatchRequest) error {
	f.sending.Lock()
	defer f.sending.Unlock()
	return f.stream.Send(r)
}

// open notes where the first watch began; before it, nothing is sent. A later
// watch may have reached a member that is behind, or to a registry that was
// restored, which is registry.ErrRestored.
func (f *feed) open(ctx context.Context, at *etcdserverpb.ResponseHeader) error {
	if f.header == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.header, f.first = at, at.Revision+1
		close(f.opened)
		return nil
	}
	if at.Revision >= f.header.Revision {
		return nil
	}
	latest, err := f.latest(ctx)
	if err == nil && latest < f.header.Revision {
		err = fmt.Errorf("%w: it is at revision %d, after %d", registry.ErrRestored, latest, f.header.Revision)
	}
	return err
}

// latest is the revision that the registry is at, whatever this member has heard of.
func (f *feed) latest(ctx context.Context) (int64, error) {
	now, err := f.etcd.KV.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(f.all.From)})
	if err != nil {
		return 0, err
	}
	return now.Header.Revision, nil
}

// reaches says whether a watch may begin at a revision, as far as is known. A future revision
// means that the registry has been restored since: the watch would silently wait until that
// revision comes.
func (f *feed) reaches(ctx context.Context, start int64) bool {
	f.mu.Lock()
	told := f.header.Revision
	f.mu.Unlock()
	if start <= told+1 {
		return true
	}
	latest, err := f.latest(ctx)
	return err == nil && start <= latest+1
}

// upTo returns the header for responses up to a revision.
func (f *feed) upTo(revision int64) *etcdserverpb.ResponseHeader {
	return &etcdserverpb.ResponseHeader{ClusterId: f.header.ClusterId, MemberId: f.header.MemberId, RaftTerm: f.header.RaftTerm, Revision: revision}
}

// tell passes on events, or etcd's report that there are none up to some revision.
func (f *feed) tell(news *etcdserverpb.WatchResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(news.Events) == 0 {
		f.header = f.upTo(max(f.header.Revision, news.Header.Revision))
		for _, v := range f.asked {
			if v.latest <= f.header.Revision+1 { // otherwise its client would go back to this revision
				v.push(&etcdserverpb.WatchResponse{Header: f.header, WatchId: clientv3.InvalidWatchID})
			}
		}
		f.asked = nil
		return
	}
	known := f.header.Revision
	f.header = f.upTo(max(known, news.Events[len(news.Events)-1].Kv.ModRevision))
	var touched []*watcher
	for _, e := range news.Events {
		if e.Kv.ModRevision <= known {
			continue // from before the first watch's answer
		}
		f.history = append(f.history, e)
		f.kept += size(e)
		f.at(e.Kv.Key, func(all []*watcher) {
			for _, w := range all {
				if !w.wants(e) {
					continue
				}
				if w.news == nil {
					touched = append(touched, w)
				}
				w.news = append(w.news, e)
			}
		})
	}
	for _, w := range touched {
		w.viewer.push(&etcdserverpb.WatchResponse{Header: f.header, WatchId: w.id, Events: w.news})
		w.news = nil
	}
	f.trim()
}

// trim forgets old events, and the older half of the others once there are too many.
func (f *feed) trim() {
	if now := time.Now(); now.Sub(f.aging.at) >= historyTime {
		f.forgetBefore(f.aging.revision)
		f.aging = moment{at: now, revision: f.header.Revision + 1}
	}
	for len(f.history) > historyMax || f.kept > historyBytesMax {
		middle := f.history[(len(f.history)-1)/2]
		f.forgetBefore(middle.Kv.ModRevision + 1)
	}
}

func (f *feed) forgetBefore(revision int64) {
	if revision <= f.first {
		return
	}
	n := firstFrom(f.history, revision)
	for _, e := range f.history[:n] {
		f.kept -= size(e)
	}
	f.first = revision
	f.history = slices.Clone(f.history[n:])
	f.cuts++
}

// firstFrom returns the index of the first event with that revision or a later one.
func firstFrom(history []*mvccpb.Event, revision int64) int {
	i, _ := slices.BinarySearchFunc(history, revision, func(e *mvccpb.Event, revision int64) int {
		return cmp.Compare(e.Kv.ModRevision, revision)
	})
	return i
}

// skip goes on after a revision up to which etcd has lost its history, as can
// happen to a member that was cut off for a long time. All watchers have missed
// something.
func (f *feed) skip(lost int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.header, f.first, f.history, f.kept = f.upTo(lost), lost+1, nil, 0
	f.cuts++
	for _, all := range f.watchers {
		for _, w := range all {
			w.viewer.push(f.compacted(w.id))
		}
	}
	clear(f.watchers)
}

func (f *feed) compacted(watch int64) *etcdserverpb.WatchResponse {
	return &etcdserverpb.WatchResponse{Header: f.header, WatchId: watch, Canceled: true, CompactRevision: f.first}
}

// missed returns the past events that a watch wants.
func (w *watcher) missed(history []*mvccpb.Event) []*mvccpb.Event {
	if w.start == 0 {
		return nil
	}
	var all []*mvccpb.Event
	for _, e := range history[firstFrom(history, w.start):] {
		if w.wants(e) {
			all = append(all, e)
		}
	}
	return all
}

// add begins a watch, and first sends the past events that it wants. A watch
// that wants more than is kept is told so, and its client lists again.
func (f *feed) add(w *watcher) {
	f.mu.Lock()
	history, cuts := f.history, f.cuts
	f.mu.Unlock()
	missed := w.missed(history) // others need not wait for this
	f.mu.Lock()
	defer f.mu.Unlock()
	if cuts == f.cuts {
		missed = append(missed, w.missed(f.history[len(history):])...)
	} else {
		missed = w.missed(f.history)
	}
	w.viewer.push(&etcdserverpb.WatchResponse{Header: f.header, WatchId: w.id, Created: true})
	if w.start == 0 {
		w.start = f.header.Revision + 1
	}
	if w.start < f.first {
		w.viewer.push(f.compacted(w.id))
		return
	}
	w.viewer.latest = max(w.viewer.latest, w.start)
	if len(missed) > 0 {
		w.viewer.push(&etcdserverpb.WatchResponse{Header: f.header, WatchId: w.id, Events: missed})
	}
	f.watchers[home(w.span)] = append(f.watchers[home(w.span)], w)
}

// leave ends all of a viewer's watches.
func (f *feed) leave(v *viewer) {
	f.remove(slices.Collect(maps.Values(v.watches))...)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = slices.DeleteFunc(f.asked, func(other *viewer) bool { return other == v })
}

// remove ends watches.
func (f *feed) remove(watches ...*watcher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range watches {
		at := home(w.span)
		left := f.watchers[at]
		if i := slices.Index(left, w); i >= 0 {
			left[i] = left[len(left)-1]
			left[len(left)-1] = nil
			left = left[:len(left)-1]
		}
		if f.watchers[at] = left; len(left) == 0 {
			delete(f.watchers, at)
		}
	}
}

// progress tells v up to which revision everything was sent, once etcd has confirmed that.
func (f *feed) progress(v *viewer) {
	f.mu.Lock()
	if !slices.Contains(f.asked, v) {
		f.asked = append(f.asked, v)
	}
	f.mu.Unlock()
	_ = f.ask(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_ProgressRequest{ProgressRequest: &etcdserverpb.WatchProgressRequest{}}})
	// If that failed, the watch is being made again, and a client that needs to know asks again.
}
