package migrate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Store migrates the records of a cluster's store, and is that store for a control machine's copy.
//
// Some records can't be written: the store is full, or their revisions show a restore. Lists and
// watches that begin after [Store.Migrate] convert those records as they pass. So the API and the
// engine see only the present form, and store it with a record's next change.
type Store struct {
	registry.Store
	cluster string
	log     *slog.Logger

	unwritten atomic.Pointer[plan] // the first plan that has left records in their old form
	last      *plan                // of the last call of Migrate
	isRefused bool                 // that call has ended with a refused write
}

// NewStore returns a Store that writes only while the records are those of the named cluster.
func NewStore(store registry.Store, cluster string, log *slog.Logger) *Store {
	return &Store{Store: store, cluster: cluster, log: log}
}

// Migrate commits what the steps change. It waits for a store that does not answer, and returns an
// error only when ctx ends. If the store refuses a write, that is left to [Store.Finish].
func (s *Store) Migrate(ctx context.Context) error {
	count := 0
	defer func() {
		if count > 0 {
			s.log.Info("records migrated", "count", count)
		}
	}()
	var pause backoff.Backoff
	for {
		written, err := s.attempt(ctx)
		count += written
		if err == nil {
			return nil
		}
		s.log.Debug("records not migrated yet", "error", err)
		if !pause.Wait(ctx) {
			return fmt.Errorf("migrate records: %w", ctx.Err())
		}
	}
}

// attempt returns an error if it is to be repeated at once.
func (s *Store) attempt(ctx context.Context) (written int, _ error) {
	p, err := readPlan(ctx, s.Store, s.cluster)
	if err != nil {
		return 0, err
	}
	written, err = p.commit(ctx, s.Store)
	isRefused := registry.Undone(err) && !errors.Is(err, registry.ErrPrecondition)
	if err != nil && !isRefused {
		return written, err
	}
	if isRefused && !s.isRefused {
		s.log.Warn("migrated records are stored later", "error", err)
	}
	if p.held > 0 || written < len(p.writes) {
		s.unwritten.CompareAndSwap(nil, p)
	}
	p.writes = nil // they may be large, and p is kept
	s.last = p
	s.isRefused = isRefused
	return written, nil
}

const (
	// refusedPause is the time between two attempts with a store that refuses writes.
	refusedPause = time.Minute
	// minVersionPause is the least time between two looks at the minimum version, as changes come in bursts.
	minVersionPause = time.Second
)

// Finish migrates again when the minimum version rises, and after a refused write. It returns when no such
// run is left, or ctx ends. Call it after Migrate has returned nil, while copied is running.
func (s *Store) Finish(ctx context.Context, copied *registry.Cache) {
	for s.isRefused || !s.last.isFinal {
		if s.isRefused {
			backoff.Sleep(ctx, refusedPause)
		} else {
			s.awaitMinVersion(ctx, copied)
		}
		if ctx.Err() != nil || s.Migrate(ctx) != nil {
			return
		}
	}
}

// awaitMinVersion returns once the minimum version is this release, and the last run has not seen that, or has not
// seen the cluster's record.
func (s *Store) awaitMinVersion(ctx context.Context, copied *registry.Cache) {
	for backoff.Sleep(ctx, minVersionPause) {
		changed := copied.Changed()
		view := copied.View()
		isNew := func(key string) bool { return view.Unchanged(key).Modified > s.last.unchanged(key).Modified }
		if version.MinVersion(view) >= version.Current && (isNew(registry.MinVersionKey) || isNew(registry.ClusterKey)) {
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// List implements [registry.Records].
func (s *Store) List(ctx context.Context, r registry.Range, how registry.Listing, each func(registry.Part)) error {
	p := s.unwritten.Load()
	if p == nil {
		return s.Store.List(ctx, r, how, each)
	}
	return s.Store.List(ctx, r, how, func(part registry.Part) {
		part.Records = slices.Clone(part.Records)
		for i, rec := range part.Records {
			part.Records[i] = p.present(rec)
		}
		each(part)
	})
}

// Watch implements [registry.Watcher].
func (s *Store) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	stored := s.Store.Watch(ctx, r, after)
	p := s.unwritten.Load()
	if p == nil {
		return stored
	}
	converted := make(chan registry.Changes)
	go func() {
		defer close(converted)
		for news := range stored {
			if ctx.Err() != nil { // nobody may be listening; stored is about to be closed
				continue
			}
			news.Events = slices.Clone(news.Events)
			for i, e := range news.Events {
				news.Events[i].Record = p.present(e.Record)
			}
			select {
			case converted <- news:
			case <-ctx.Done():
			}
		}
	}()
	return converted
}

// present returns a record in its present form. One without a value, as in a deletion, stays as it is.
func (p *plan) present(rec registry.Record) registry.Record {
	for _, next := range convert(p.due, rec, p.background) {
		if next.Key == rec.Key {
			return next
		}
	}
	return rec
}
