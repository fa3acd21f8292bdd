package names

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// reverseEntry is what the names of an address were a moment ago.
type reverseEntry struct {
	names []string
	read  time.Time
}

const (
	// readAgain is how soon the names of an address are asked for again: programs look the
	// same callers up all the time.
	readAgain = 5 * time.Second
	// addressesMax bounds how many addresses are remembered.
	addressesMax = 1000
)

// At returns the names that lead to an address. While no control machine answers, they
// are those that were asked for here.
func (b *Cache) At(ctx context.Context, address string) []string {
	b.mu.Lock()
	known := b.at[address]
	b.mu.Unlock()
	if known != nil && time.Since(known.read) < readAgain {
		return known.names
	}
	var names []string
	for n, err := range b.source.NamesAt(ctx, address) {
		if err == nil && hasAddress(n.Places, address) { // after an error, the cache answers below
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return b.namesOf(address)
	}
	slices.Sort(names)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.at) >= addressesMax {
		clear(b.at)
	}
	b.at[address] = &reverseEntry{names, time.Now()}
	return names
}

// namesOf are the names followed here that lead to an address.
func (b *Cache) namesOf(address string) (names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, p := range b.names {
		if hasAddress(p.found.Places, address) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func hasAddress(places []api.Place, address string) bool {
	return slices.ContainsFunc(places, func(at api.Place) bool { return at.Address == address && at.LeftOut == "" })
}
