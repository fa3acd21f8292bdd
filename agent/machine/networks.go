package machine

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	ours "github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// AddressesMax bounds the addresses in a machine's record.
	AddressesMax = 32
	// addressLingers is how long a lost address stays in the record, so that a link that flaps, or
	// a network manager that restarts, moves no unit.
	addressLingers = 10 * time.Second
)

// Addresses returns the machine's own addresses for its record, and the fact that names their links.
func Addresses() (all []string, links string, err error) {
	names := linkNames{}
	now, _, err := names.ownPrefixes()
	all = forRecord(now)
	return all, names.fact(all), err
}

// linkNames remembers the link of each address, also while a lost one lingers.
type linkNames map[string]string

// fact returns the links of some addresses, and forgets the others.
func (names linkNames) fact(addresses []string) string {
	maps.DeleteFunc(names, func(address, _ string) bool { return !slices.Contains(addresses, address) })
	var words []string
	for _, address := range addresses {
		words = append(words, names[address]+"="+address)
	}
	return strings.Join(words, " ")
}

func (names linkNames) ownPrefixes() (all, noCarrier []netip.Prefix, err error) {
	found, _, err := ours.List()
	for _, a := range found {
		all = append(all, a.Prefix)
		names[a.Prefix.String()] = a.Link.Attrs().Name
		if !ours.HasCarrier(a.Link) {
			noCarrier = append(noCarrier, a.Prefix)
		}
	}
	return all, noCarrier, err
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
// noCarrier are those whose links have been without a carrier for as long as a lost address lingers.
func WatchAddresses(ctx context.Context, report func(all, noCarrier []string, links string)) error {
	changed := make(chan struct{}, 1)
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return ours.Watch(ctx, changed) })
	names := linkNames{}
	followAddresses(ctx, changed, names.ownPrefixes, func(now, noCarrier []string) { report(now, noCarrier, names.fact(now)) })
	return all.Wait()
}

func followAddresses(ctx context.Context, changed <-chan struct{}, list func() (all, noCarrier []netip.Prefix, err error), report func(all, noCarrier []string)) {
	lost := map[netip.Prefix]time.Time{} // zero: the machine has it
	var again <-chan time.Time
	unplugged := map[netip.Prefix]time.Time{}
	var last, lastDead []string
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
		again = time.After(0)
		if has, noCarrier, err := list(); err == nil {
			dead := noteUnplugged(unplugged, noCarrier, time.Now())
			if lingers := noteLost(lost, has, time.Now()); !lingers && len(dead) == len(unplugged) {
				again = nil
			}
			now := forRecord(slices.Collect(maps.Keys(lost)))
			nowDead := slices.DeleteFunc(slices.Clone(now), func(address string) bool { return !dead[address] })
			if !slices.Equal(now, last) || !slices.Equal(nowDead, lastDead) {
				report(now, nowDead)
				last, lastDead = now, nowDead
			}
		}
		backoff.Sleep(ctx, time.Second) // each container's start brings several changes
	}
}

// noteUnplugged records since when addresses have had no carrier, and returns those for which that has lasted.
func noteUnplugged(since map[netip.Prefix]time.Time, noCarrier []netip.Prefix, now time.Time) (dead map[string]bool) {
	maps.DeleteFunc(since, func(p netip.Prefix, _ time.Time) bool { return !slices.Contains(noCarrier, p) })
	dead = map[string]bool{}
	for _, p := range noCarrier {
		if since[p].IsZero() {
			since[p] = now
		} else if now.Sub(since[p]) >= addressLingers {
			dead[p.String()] = true
		}
	}
	return dead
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
