package names

import (
	"context"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// attachedEvery is how soon the aliases of a new container's networks are followed.
const attachedEvery = time.Second

// attached knows the named networks of this machine's containers, from the file that
// network.Dir.AttachedFile describes.
type attached struct {
	file string

	mu       sync.Mutex
	read     fs.FileInfo // of the file when it was read
	of       map[netip.Addr][]string
	sets     map[netip.Addr]string
	enclosed map[netip.Addr]bool
	units    map[netip.Addr]unit.Name
}

// networks returns all names of the networks of the container with an address.
func (a *attached) networks(from netip.Addr) []string { return a.all()[from] }

// set returns the renamed set of the container with an address; empty: it has none.
func (a *attached) set(from netip.Addr) string {
	if a.all() == nil {
		return ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sets[from]
}

// isEnclosed says whether the container with an address is [network.Enclosed].
func (a *attached) isEnclosed(from netip.Addr) bool {
	if a.all() == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.enclosed[from]
}

// member returns the unit of the container with an address, and its address in a slice of an
// overlay network. Each is zero if it has none.
func (a *attached) member(from netip.Addr, slice netip.Prefix) (unit.Name, netip.Addr) {
	a.all()
	a.mu.Lock()
	defer a.mu.Unlock()
	name := a.units[from]
	if slice.Contains(from) {
		return name, from
	}
	for address, other := range a.units {
		if name != "" && other == name && slice.Contains(address) {
			return name, address
		}
	}
	return name, netip.Addr{}
}

// all returns the networks by address. The map is never changed afterwards.
func (a *attached) all() map[netip.Addr][]string {
	info, err := os.Stat(a.file)
	if err != nil {
		return nil // no container is on a named network
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.read != nil && os.SameFile(info, a.read) && info.ModTime().Equal(a.read.ModTime()) {
		return a.of
	}
	if text, err := os.ReadFile(a.file); err == nil { // otherwise the last content holds, and the next query reads again
		a.read, a.of, a.sets = info, map[netip.Addr][]string{}, map[netip.Addr]string{}
		a.enclosed, a.units = map[netip.Addr]bool{}, map[netip.Addr]unit.Name{}
		for line := range strings.Lines(string(text)) {
			first, names, _ := strings.Cut(line, " ")
			if address, err := netip.ParseAddr(first); err == nil {
				names, set, _ := strings.Cut(names, network.SetPrefix)
				names, _, a.enclosed[address] = strings.Cut(names, network.Enclosed)
				names, name, _ := strings.Cut(names, network.UnitPrefix)
				a.units[address] = unit.Name(strings.TrimSpace(name))
				a.of[address], a.sets[address] = strings.Fields(names), strings.TrimSpace(set)
			}
		}
	}
	return a.of
}

// follow has the cache follow the aliases of these networks and sets, and the nearby names, until
// ctx ends. Every short name of a container depends on them, so they must be known before an outage.
// Those of overlay networks are in files.
func (a *attached) follow(ctx context.Context, cache *Cache, overlays *overlays) {
	for more := true; more; more = backoff.SleepToNext(ctx, attachedEvery) {
		cache.prefetchNearby()
		for address, networks := range a.all() {
			if set := a.set(address); set != "" {
				cache.prefetch(shortnames.ListPrefix + set)
			}
			for _, network := range networks {
				if !membership(overlays.all()).includes(network) {
					cache.prefetch(api.NetworkName(network))
				}
			}
		}
	}
}
