package routed

import (
	"cmp"
	"errors"
	"log/slog"
	"net/netip"
	"sync"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/linux/sockets"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/publish"
)

// OnThisMachine is the Config of a real machine, whose containers are in dir.
func OnThisMachine(address netip.Addr, dir *store.Dir, log *slog.Logger) Config {
	c := &containers{dir: dir, ipv6: address.Is6(), log: log}
	return Config{Address: address, Container: c.of, Listeners: ingress.Listeners, IsOfOthers: sockets.IsOfOthers}
}

// containers finds the containers of units. It remembers their names, so that a restarted
// clusterd reads all records once, and not once for each unit.
type containers struct {
	dir  *store.Dir
	log  *slog.Logger
	ipv6 bool // the machine's address is

	mu      sync.Mutex
	names   map[unit.Name]string
	failing bool // the last look could not read all records
}

func (cs *containers) of(u unit.Name) (Container, bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	networks, err := network.Open(network.RunDir)
	if err != nil {
		cs.report(err)
		return Container{}, false
	}
	if c, ok := cs.read(u, networks); ok {
		return c, true
	}
	// A record that can't be read now is missed until the next look.
	cs.names = map[unit.Name]string{}
	all, unlisted := cs.dir.List()
	for _, c := range all { // the newest first
		if c.Running() && cs.names[unit.Name(c.Unit)] == "" {
			cs.names[unit.Name(c.Unit)] = c.Name
		}
	}
	records, err := networks.Records()
	cs.report(errors.Join(unlisted, err))
	for _, r := range records { // only here does a holder name its service
		if cs.names[unit.Name(r.Unit)] == "" && (&store.Live{PID: r.PID, Start: r.Start}).Alive() {
			cs.names[unit.Name(r.Unit)] = r.Name
		}
	}
	return cs.read(u, networks)
}

// report logs the first of a series of errors.
func (cs *containers) report(err error) {
	if err != nil && !cs.failing {
		cs.log.Warn("containers not listed; their routes may get no requests", "error", err)
	}
	cs.failing = err != nil
}

func (cs *containers) read(u unit.Name, networks *network.Dir) (Container, bool) {
	if cs.names[u] == "" {
		return Container{}, false
	}
	stored, err := cs.dir.Read(cs.names[u])
	if err != nil || !stored.Running() {
		return Container{}, false
	}
	c := Container{Name: stored.Name, PID: stored.Live.PID, HasImageData: stored.HasImplicitVolume()}
	for _, text := range stored.Expose {
		if p, err := publish.ParseExpose(text); err == nil && p.Protocol == "tcp" {
			c.Exposed = append(c.Exposed, p.Inside, p.InsideLast)
		}
	}
	r := networks.Find(stored.ID)
	if r == nil {
		return c, stored.Unit == string(u) && stored.Network != "bridge"
	}
	c.ID = r.ID
	c.SharesBridge = r.SharedHardware() != ""
	for _, e := range r.Endpoints {
		if e.Overlay {
			c.Overlays = append(c.Overlays, unit.Network(e.Name))
		}
	}
	for _, p := range r.Ports {
		if address, ok := cs.outside(p); ok && p.Protocol == "tcp" {
			c.Published = append(c.Published, Published{p.Inside, netip.AddrPortFrom(address, p.Port), p.Unaddressed})
		}
	}
	// Not every record names a unit.
	return c, cmp.Or(r.Unit, stored.Unit) == string(u) && !r.Pending
}

// outside is where a port is published in the family of the machine's address.
func (cs *containers) outside(p network.Forward) (netip.Addr, bool) {
	if cs.ipv6 {
		address, err := netip.ParseAddr(p.IPv6)
		return address, err == nil
	}
	return netip.AddrFrom4([4]byte(p.Address.Bytes())), p.IPv6 == "" || p.IPv6 == network.AllIPv6
}
