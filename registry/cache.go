package registry

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/store/packedmap"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Cache mirrors ranges of the registry in memory, for callers that read a lot. It
// compares itself with the registry now and then. It is safe for use by many goroutines.
type Cache struct {
	store       Store
	ranges      []Range
	log         *slog.Logger
	subscribers []func(Changes) // see Subscribe

	mu       sync.Mutex
	records  *packedmap.Map
	revision []Revision // one for each range; 0 until it was listed
	seen     time.Time  // when it was last known to be complete
	changed  chan struct{}
}

// NewCache makes an empty cache of ranges, which must not overlap; Run fills it.
func NewCache(store Store, ranges []Range, log *slog.Logger) *Cache {
	return &Cache{
		store:    store,
		ranges:   ranges,
		log:      log,
		records:  packedmap.New(),
		revision: make([]Revision, len(ranges)),
		changed:  make(chan struct{}),
	}
}

// Subscribe registers f to be called with all changes, in order, once the cache has
// them. The initial contents come in parts, and only the last part has a Revision.
// If Err is set, the cache can't be kept up to date just now; the next call without
// Err says that it can again. Call Subscribe before Run. The cache waits while f runs.
func (c *Cache) Subscribe(f func(Changes)) { c.subscribers = append(c.subscribers, f) }

func (c *Cache) notify(news Changes) {
	for _, f := range c.subscribers {
		f(news)
	}
}

// Run keeps the cache up to date until ctx ends, and returns ctx's error, or ErrRestored.
func (c *Cache) Run(ctx context.Context) error {
	var listed []packedmap.Change // memory for the parts of the first list
	return Follow(ctx, c.store, c.ranges, Following{
		Snapshot: func(r Range, p Part) {
			changes := listed[:0]
			for _, rec := range p.Records {
				changes = append(changes, packedmap.Change{Entry: entry(rec)})
			}
			told := Revision(0)
			if listed = changes; p.Last {
				told, listed = p.Revision, nil
			}
			c.apply(r, changes, told)
			if len(c.subscribers) > 0 {
				news := Changes{Events: make([]Event, len(p.Records)), Revision: told}
				for i, rec := range p.Records {
					news.Events[i].Record = rec
				}
				c.notify(news)
			}
		},
		Changes: func(r Range, news Changes) {
			changes := make([]packedmap.Change, len(news.Events))
			for i, e := range news.Events {
				changes[i] = packedmap.Change{Entry: entry(e.Record), Delete: e.Deleted}
			}
			c.apply(r, changes, news.Revision)
			c.notify(news)
		},
		Known: func(r Range) iter.Seq2[string, Revision] {
			view := c.View()
			return func(yield func(string, Revision) bool) {
				for rec := range view.Range(r) {
					if !yield(rec.Key, rec.Modified) {
						return
					}
				}
			}
		},
		Audit: AuditTime,
		State: func(err error) { c.notify(Changes{Err: err}) },
	}, c.log)
}

func entry(rec Record) packedmap.Entry {
	return packedmap.Entry{Key: rec.Key, Value: rec.Value, Created: int64(rec.Created), Modified: int64(rec.Modified), Lease: int64(rec.Lease)}
}

func record(e packedmap.Entry) Record {
	return Record{Key: e.Key, Value: e.Value, Created: Revision(e.Created), Modified: Revision(e.Modified), Lease: LeaseID(e.Lease)}
}

func (c *Cache) apply(r Range, changes []packedmap.Change, told Revision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records.Apply(changes)
	for i := range c.ranges {
		if c.ranges[i] == r {
			c.revision[i] = told
		}
	}
	c.seen = time.Now()
	close(c.changed)
	c.changed = make(chan struct{})
}

// Get returns one record.
func (c *Cache) Get(key string) (Record, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.records.Get(key)
	return record(e), ok
}

// View returns the cache as it is now; it never changes and costs next to nothing.
func (c *Cache) View() View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return View{records: c.records.Clone(), revision: slices.Min(c.revision)}
}

// Revision is the one up to which all ranges are known; 0 before they are.
func (c *Cache) Revision() Revision {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Min(c.revision)
}

// Age is how long ago the registry last confirmed or changed the cache. In
// an idle cluster only Fresh makes it small again.
func (c *Cache) Age() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.seen)
}

// Changed returns a channel that is closed at the next change or confirmation.
// Take it before looking at the cache, so that none is missed.
func (c *Cache) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// Fresh waits until the cache has everything that was in the registry when it
// was called. Without an answer it returns ErrNoAnswer or ctx's error, and the
// cache may be used as an old one; Age says how old.
func (c *Cache) Fresh(ctx context.Context) error {
	now, err := c.store.Range(ctx, Single(ClusterKey))
	if err != nil {
		return fmt.Errorf("refresh the copy of the cluster store: %w", err)
	}
	pause := 10 * time.Millisecond
	for {
		changed := c.Changed()
		if c.Revision() >= now.Revision {
			c.mu.Lock()
			c.seen = time.Now()
			c.mu.Unlock()
			return nil
		}
		// A registry reports progress only to watches that are not behind.
		if err := c.store.Progress(ctx); err != nil {
			return fmt.Errorf("refresh the copy of the cluster store: %w", err)
		}
		select {
		case <-changed:
		case <-time.After(pause):
			pause = backoff.Double(pause, 0, time.Second)
		case <-ctx.Done():
			return fmt.Errorf("refresh the copy of the cluster store: it is at revision %d of %d: %w", c.Revision(), now.Revision, ctx.Err())
		}
	}
}

// View is a Copy at one moment.
type View struct {
	records  *packedmap.Map
	revision Revision
	show     func(Record) (Record, bool) // nil: all records are shown as they are
}

// Filtered returns a view of the same moment that has each record as show returns it, and lacks
// those for which it returns false. v must not be filtered already.
func (v View) Filtered(show func(Record) (Record, bool)) View {
	if v.show != nil {
		panic("registry: a view is filtered twice")
	}
	v.show = show
	return v
}

// Revision is the one up to which the view is complete.
func (v View) Revision() Revision { return v.revision }

// Get returns one record.
func (v View) Get(key string) (Record, bool) {
	e, ok := v.records.Get(key)
	if !ok || v.show == nil {
		return record(e), ok
	}
	if rec, shown := v.show(record(e)); shown {
		return rec, true
	}
	return Record{}, false
}

// shown is an entry as the view has it; false if the view lacks it.
func (v View) shown(e packedmap.Entry) (Record, bool) {
	if v.show == nil {
		return record(e), true
	}
	return v.show(record(e))
}

// Range goes through the records of r, sorted by key.
func (v View) Range(r Range) iter.Seq[Record] {
	return func(yield func(Record) bool) {
		to := r.To
		if to == "" {
			to = r.From + "\x00"
		}
		for e := range v.records.Range(r.From, to) {
			if rec, ok := v.shown(e); ok && !yield(rec) {
				return
			}
		}
	}
}

// File returns the content that a hash stands for; nil if the view lacks it.
func (v View) File(h unit.Hash) []byte {
	rec, _ := v.Get(FileKey(h))
	return rec.Value
}

// Unchanged is the condition that a record is still as the view has it, or still absent.
func (v View) Unchanged(key string) Precondition {
	rec, _ := v.Get(key)
	return Precondition{Key: key, Modified: rec.Modified}
}

// Under goes through the records whose keys begin with prefix, each with the rest of its key.
func Under[Name ~string](v View, prefix string) iter.Seq2[Name, Record] {
	return func(yield func(Name, Record) bool) {
		for e := range v.records.Range(prefix, Prefix(prefix).To) {
			if rec, ok := v.shown(e); ok && !yield(Name(e.Key[len(prefix):]), rec) {
				return
			}
		}
	}
}
