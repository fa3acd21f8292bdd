package etcd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	watchPauseFirst = 50 * time.Millisecond
	watchPauseLast  = 2 * time.Second
	// loginsRefused is how many new logins in a row may be refused before a watch ends
	// with that error.
	loginsRefused = 5
)

// Watch implements registry.Watcher. etcd's client resumes a lost connection by itself,
// from where it was. If it gives up a watch anyway, as when the member it talks to has
// no leader, a new watch continues from the last revision that was delivered.
//
// Both resume after a progress notification too, and callers rely on its revision, so it must never
// overtake an event. etcd's client hands each notification to all watches of a stream, and etcd may
// send it after confirming a newer watch that has not caught up. So each watch of etcd has a stream
// of its own. A gate sends everything in order, and a machine's watches share one stream to it.
func (s *Store) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	w := &watch{store: s, span: r, delivered: after, out: make(chan registry.Changes),
		progressWanted: make(chan struct{}, 1)}
	s.watches.add(w)
	go w.run(ctx)
	return w.out
}

// Progress implements registry.Watcher.
func (s *Store) Progress(ctx context.Context) error {
	if !s.conn.toGates {
		s.watches.wantProgress()
		return nil
	}
	c := s.begin(ctx)
	defer c.cancel()
	if err := s.conn.Client.RequestProgress(c); err != nil {
		return c.failed("ask for progress", err)
	}
	return nil
}

type watch struct {
	store     *Store
	span      registry.Range
	delivered registry.Revision
	out       chan registry.Changes
	refused   int // logins in a row

	progressWanted chan struct{} // makes the watch ask for progress on its own stream
}

func (w *watch) run(ctx context.Context) {
	defer close(w.out)
	defer w.store.watches.remove(w)
	pauses := backoff.Backoff{First: watchPauseFirst, Max: watchPauseLast}
	for ctx.Err() == nil {
		before := w.delivered
		err := w.once(ctx)
		if err != nil {
			w.deliver(ctx, registry.Changes{Revision: w.delivered, Err: fmt.Errorf("watch %s: %w", w.span.Name(), err)})
			return
		}
		if w.delivered != before {
			pauses.Reset()
		}
		pauses.Wait(ctx)
	}
	select {
	case w.out <- registry.Changes{Revision: w.delivered, Err: fmt.Errorf("watch %s: %w", w.span.Name(), ctx.Err())}:
	default:
	}
}

// once watches until etcd's client gives up. An error ends the whole watch.
func (w *watch) once(ctx context.Context) error {
	conn := w.store.conn
	if conn.Client.Ctx().Err() != nil {
		return nil // the connection is closed
	}
	stream := conn.Client.Watcher
	if !conn.toGates {
		stream = clientv3.NewWatchFromWatchClient(conn.Watch, conn.Client)
		defer stream.Close()
	}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	stop := context.AfterFunc(conn.Client.Ctx(), cancel)
	defer stop()
	key, end := w.store.bounds(w.span)
	// Not in fragments: etcd measures all that is left again for each event of a large
	// response, which takes minutes for a client that has to catch up with 1,000
	// transactions.
	opts := []clientv3.OpOption{clientv3.WithRev(int64(w.delivered) + 1)}
	if end != "" {
		opts = append(opts, clientv3.WithRange(end))
	}
	responses := stream.Watch(ctx, key, opts...)
	for {
		resp, open := w.receive(ctx, stream, responses)
		if !open {
			return nil
		}
		if err := resp.Err(); err != nil {
			sentinel := classify(err)
			if ctx.Err() != nil {
				return nil
			}
			if loginEnded(err) { // the next stream logs in again
				if w.refused++; w.refused < loginsRefused {
					return nil
				}
				sentinel = registry.ErrRefused
			}
			if sentinel == registry.ErrNoAnswer {
				return nil
			}
			if errors.Is(sentinel, registry.ErrCompacted) {
				return sentinel
			}
			return fmt.Errorf("%w: %s", sentinel, reason(err))
		}
		w.refused = 0
		changes, news := w.changes(resp)
		if !news {
			continue
		}
		if !w.deliver(ctx, changes) {
			return nil
		}
		// An outside etcd before 3.5.13 may report progress to a watch that has not caught up.
		if len(changes.Events) > 0 && changes.Events[0].Modified <= w.delivered {
			return fmt.Errorf("%w: progress was reported ahead of events", registry.ErrCompacted)
		}
		w.delivered = changes.Revision
	}
}

// receive waits for the next response, and sends requests for progress meanwhile.
func (w *watch) receive(
	ctx context.Context, stream clientv3.Watcher, responses clientv3.WatchChan,
) (clientv3.WatchResponse, bool) {
	for {
		select {
		case resp, open := <-responses:
			return resp, open
		case <-w.progressWanted:
			_ = stream.RequestProgress(ctx) // a stream that fails also ends its responses
		}
	}
}

// changes reads a response: its events, or the revision up to which everything was delivered.
func (w *watch) changes(resp clientv3.WatchResponse) (c registry.Changes, news bool) {
	if len(resp.Events) == 0 {
		c.Revision = registry.Revision(resp.Header.GetRevision())
		return c, resp.IsProgressNotify() && c.Revision >= w.delivered
	}
	c.Events = make([]registry.Event, len(resp.Events))
	for i, e := range resp.Events {
		c.Events[i].Record = w.store.record(e.Kv)
		c.Events[i].Value = bytes.Clone(e.Kv.Value) // in-process, etcd's other watchers share it
		if e.Type == clientv3.EventTypeDelete {
			gone := registry.Record{Key: c.Events[i].Key, Modified: c.Events[i].Modified}
			c.Events[i] = registry.Event{Record: gone, Deleted: true}
		}
		c.Revision = c.Events[i].Modified
	}
	return c, true
}

func (w *watch) deliver(ctx context.Context, c registry.Changes) bool {
	select {
	case w.out <- c:
		return true
	case <-ctx.Done():
		return false
	}
}

// watchSet holds the running watches of a Store.
type watchSet struct {
	mu  sync.Mutex
	all map[*watch]bool
}

func (s *watchSet) add(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[*watch]bool{}
	}
	s.all[w] = true
}

func (s *watchSet) remove(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, w)
}

// wantProgress makes each watch ask for progress, and waits for none of them.
func (s *watchSet) wantProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range s.all {
		select {
		case w.progressWanted <- struct{}{}:
		default:
		}
	}
}

// loginEnded says whether a watch was refused for the login of its stream. etcd's
// client passes that on as a text only.
func loginEnded(err error) bool {
	return slices.ContainsFunc([]string{"invalid auth token", "revision in auth is old", "revision of auth store is old", "user name is empty"},
		func(text string) bool { return strings.Contains(err.Error(), text) })
}
