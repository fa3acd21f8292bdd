package names

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Source tells where names lead, and then reports changes; see api.Client.
type Source interface {
	Names(ctx context.Context, r api.NamesRequest) iter.Seq2[api.NamedUnits, error]
	NamesAt(ctx context.Context, address string) iter.Seq2[api.NamedUnits, error]
}

const (
	// namesMax is how many names are followed. No program needs more.
	namesMax = 1000
	// forgetAfter is how long a name is followed that nobody asks for, unless an outage may need it.
	forgetAfter = 10 * time.Minute
	// eachName is how long following again must wait for each name that is followed, so
	// that a client that makes names up keeps neither side busy.
	eachName = time.Millisecond
	// firstLookMax is how long lookupBriefly waits after its first call.
	firstLookMax = time.Second
	// retryWait is the longest pause after a control machine was lost.
	retryWait = 250 * time.Millisecond
)

// errAway says that nobody knows where a name leads, for the moment.
var errAway = errors.New("no control machine answers")

// Cache is what this machine knows of names. It is safe for use by many goroutines.
type Cache struct {
	source Source
	log    *slog.Logger

	mu    sync.Mutex
	names map[string]*cacheEntry
	at    map[string]*reverseEntry
	asked chan struct{} // there is a name that isn't followed
	lost  bool          // the last try to follow ended, and nothing was received since
	away  bool          // lost, and for lack of an answer, not by an error
	dirty bool          // there is news that Save has not written
}

// cacheEntry is what is known of one name.
type cacheEntry struct {
	told       chan struct{} // closed by the first news of it
	known      bool
	found      api.NamedUnits
	asked      time.Time
	added      time.Time
	prefetched bool // it is needed even if nothing is found
}

// empty says whether little is lost with the entry.
func (p *cacheEntry) empty() bool {
	hasNames := len(p.found.Places)+len(p.found.Aliases) > 0 || p.found.Reserved
	return !p.prefetched && !hasNames
}

// NewCache makes an empty cache. Run fills it with what is asked for.
func NewCache(source Source, log *slog.Logger) *Cache {
	return &Cache{source: source, log: log, names: map[string]*cacheEntry{}, at: map[string]*reverseEntry{}, asked: make(chan struct{}, 1)}
}

// Lookup returns where a name leads, nowhere if no unit has it. A name that wasn't asked
// for lately needs a call to a control machine, and Look waits for that until ctx ends.
// It doesn't wait if the control machine has just been lost, unless told to.
func (b *Cache) Lookup(ctx context.Context, name string, patient bool) (api.NamedUnits, error) {
	b.mu.Lock()
	p := b.use(name)
	known, found, lost := p.known, p.found, b.lost
	b.mu.Unlock()
	switch {
	case known:
		return found, nil
	case lost && !patient:
		return api.NamedUnits{}, errAway
	}
	select {
	case <-p.told:
	case <-ctx.Done():
		return api.NamedUnits{}, errAway
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return p.found, nil
}

// lookupBriefly is Lookup for a name on which all outside names depend. Only the first callers
// wait for it, so that a slow control machine doesn't delay every query.
func (b *Cache) lookupBriefly(ctx context.Context, name string) api.NamedUnits {
	b.mu.Lock()
	p := b.use(name)
	p.prefetched = true
	known, found := p.known, p.found
	b.mu.Unlock()
	if !known {
		ctx, cancel := context.WithDeadline(ctx, p.added.Add(firstLookMax))
		defer cancel()
		found, _ = b.Lookup(ctx, name, false) // unknown is like empty
	}
	return found
}

// setMayHave says whether a short name is, or may be, one of a renamed set. It follows the set's
// names from now on, and doesn't wait.
func (b *Cache) setMayHave(set, name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.use(shortnames.ListPrefix + set)
	_, has := slices.BinarySearch(p.found.Aliases, name)
	return has || !p.known
}

// prefetch follows a name as if it had been asked for, and doesn't wait.
func (b *Cache) prefetch(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.use(name).prefetched = true
}

// prefetchNearby follows the names that this machine's units are likely to look up.
func (b *Cache) prefetchNearby() {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.use(api.NearbyName)
	list.prefetched = true
	for _, name := range list.found.Aliases {
		b.use(name).prefetched = true
	}
}

// setLacks says that a renamed set has no such short name, for when no control machine can say so.
// An empty list proves nothing: the list may not have arrived yet.
func (b *Cache) setLacks(set, name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	names := b.use(shortnames.ListPrefix + set).found.Aliases
	_, has := slices.BinarySearch(names, name)
	return len(names) > 0 && !has
}

// use returns a name's entry, which is followed from now on. The lock is held.
func (b *Cache) use(name string) *cacheEntry {
	p := b.names[name]
	if p == nil {
		b.makeRoom()
		p = &cacheEntry{told: make(chan struct{}), found: api.NamedUnits{Name: name}, added: time.Now()}
		b.names[name] = p
		b.wake()
	}
	p.asked = time.Now()
	return p
}

// isAway says that no control machine can be reached, as opposed to one that is slow or fails.
func (b *Cache) isAway() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.away
}

func (b *Cache) wake() {
	select {
	case b.asked <- struct{}{}:
	default:
	}
}

// makeRoom forgets a name when there are too many: first those that lead nowhere, and of
// them the one unused for longest.
func (b *Cache) makeRoom() {
	if len(b.names) < namesMax {
		return
	}
	var worst string
	for name, p := range b.names {
		w := b.names[worst]
		if w == nil || p.empty() && !w.empty() || p.empty() == w.empty() && p.asked.Before(w.asked) {
			worst = name
		}
	}
	delete(b.names, worst)
}

// Run keeps the cache up to date until ctx ends.
func (b *Cache) Run(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	end := func() {}
	defer func() { end() }()
	ended := make(chan struct{}, 1)
	forget := time.NewTicker(forgetAfter / 10)
	defer forget.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ended:
		case <-b.asked:
		case <-forget.C:
			if !b.forget(time.Now()) {
				continue
			}
		}
		names := b.follow()
		before := end
		if len(names) == 0 {
			before()
			end = func() {}
			continue
		}
		inner, cancel := context.WithCancel(ctx)
		end = cancel
		following.Go(func() {
			defer cancel()
			// The names followed so far are still followed until the new call has reported them.
			if b.consume(inner, names, before); inner.Err() == nil && backoff.Sleep(inner, backoff.Jitter(retryWait)) {
				select {
				case ended <- struct{}{}:
				default:
				}
			}
		})
		if !backoff.Sleep(ctx, time.Duration(len(names))*eachName) {
			return
		}
	}
}

// forget drops names that nobody has asked for lately, and says whether there were some.
// While no control machine answers all are kept: they could not be learned again.
func (b *Cache) forget(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := len(b.names)
	maps.DeleteFunc(b.names, func(name string, p *cacheEntry) bool {
		isSet := strings.HasPrefix(name, shortnames.ListPrefix) && !p.empty()
		isSmall := len(p.found.Places) > 0 && len(p.found.Places) <= api.NearbyPlacesMax
		isForOutage := isSet || isSmall || p.found.Ingress != nil
		return !b.lost && !isForOutage && now.Sub(p.asked) > forgetAfter
	})
	return len(b.names) < before
}

// follow are the names to follow from now on.
func (b *Cache) follow() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.names))
}

// consume notes what is reported about names until the reports end. caughtUp is called once
// all of them were reported, or none will be.
func (b *Cache) consume(ctx context.Context, names []string, caughtUp func()) {
	defer func() { caughtUp() }()
	left := len(names)
	var err error
	for n, problem := range b.source.Names(ctx, api.NamesRequest{Names: names, Follow: true}) {
		if err = problem; err != nil {
			break
		}
		b.update(n)
		if left--; left == 0 {
			caughtUp()
		}
	}
	if ctx.Err() != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.away = err == nil || api.ExitCode(err) == api.ExitNoAnswer
	if !b.lost {
		if err == nil {
			err = errors.New("it has stopped")
		}
		b.log.Warn("no control machine resolves names; the last known answers are still given", "error", err)
	}
	b.lost = true
}

func (b *Cache) update(n api.NamedUnits) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lost {
		b.log.Info("a control machine resolves names again")
	}
	b.lost, b.away = false, false
	p := b.names[n.Name]
	if p == nil {
		return // forgotten meanwhile
	}
	if p.found = n; !p.known {
		p.known = true
		close(p.told)
	}
	b.dirty = true
}
