package machine

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	ours "github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/registry"
)

const (
	// AddressesMax bounds the addresses in a machine's record.
	AddressesMax = 32
	// addressLingers is how long a lost address stays in the record, so that a link that flaps, or
	// a network manager that restarts, moves no unit.
	addressLingers = 10 * time.Second
)

// Addresses returns the machine's own addresses for its record.
func Addresses() ([]string, error) {
	now, err := ownPrefixes()
	return forRecord(now), err
}

func ownPrefixes() (all []netip.Prefix, err error) {
	found, _, err := ours.List()
	for _, a := range found {
		all = append(all, a.Prefix)
	}
	return all, err
}

// forRecord sorts addresses. If there are too many, it prefers one for each network.
func forRecord(all []netip.Prefix) (texts []string) {
	slices.SortFunc(all, netip.Prefix.Compare)
	var first, further []netip.Prefix
	for i, p := range all {
		if i == 0 || p.Masked() != all[i-1].Masked() {
			first = append(first, p)
		} else if p != all[i-1] {
			further = append(further, p)
		}
	}
	slices.SortStableFunc(first, func(a, b netip.Prefix) int { return hostBits(b) - hostBits(a) })
	for _, p := range append(first, further...) {
		if len(texts) < AddressesMax {
			texts = append(texts, p.String())
		}
	}
	return texts
}

func hostBits(p netip.Prefix) int { return p.Addr().BitLen() - p.Bits() }

// WatchAddresses calls report with [Addresses], and again when they have changed, until ctx ends.
func WatchAddresses(ctx context.Context, report func([]string)) error {
	changed := make(chan struct{}, 1)
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return ours.Watch(ctx, changed) })
	followAddresses(ctx, changed, ownPrefixes, report)
	return all.Wait()
}

func followAddresses(ctx context.Context, changed <-chan struct{}, list func() ([]netip.Prefix, error), report func([]string)) {
	lost := map[netip.Prefix]time.Time{} // zero: the machine has it
	var again <-chan time.Time
	var last []string
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
		again = time.After(0)
		if has, err := list(); err == nil {
			if !noteLost(lost, has, time.Now()) {
				again = nil
			}
			if now := forRecord(slices.Collect(maps.Keys(lost))); !slices.Equal(now, last) {
				report(now)
				last = now
			}
		}
		registry.Sleep(ctx, time.Second) // each container's start brings several changes
	}
}

// noteLost brings lost up to date, and says whether an address lingers in it.
func noteLost(lost map[netip.Prefix]time.Time, has []netip.Prefix, now time.Time) (lingers bool) {
	for p, since := range lost {
		if since.IsZero() {
			lost[p] = now
		} else if now.Sub(since) >= addressLingers {
			delete(lost, p)
		}
	}
	for _, p := range has {
		lost[p] = time.Time{}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(lost)), func(since time.Time) bool { return !since.IsZero() })
}
