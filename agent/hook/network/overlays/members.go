package overlays

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

const (
	// rescanAfter is the pause between two looks at containers that have to end or move.
	rescanAfter = 250 * time.Millisecond
	// restartAgain is when a container that is still on an old machine subnet is restarted once more.
	restartAgain = 10 * time.Second
)

// Container is a network namespace of nsrun's: a container's, a pod's or a plain service's.
type Container struct {
	Name      string
	Unit      unit.Name // empty: it was started by hand
	HostName  string    // that nsrun chose; empty: it was given one
	PID       int
	Start     uint64                      // of that process, in ticks since boot
	Addresses map[unit.Network]netip.Addr // on overlay networks
}

// route is the container through which calls reach a unit.
type route struct {
	container Container
	addresses map[string]string // those in the machine's present machine subnets, by network
}

// routesOf finds each unit's newest container with an address in a machine subnet that is held. An address
// of an earlier machine subnet may be another machine's by now.
func routesOf(containers []Container, held map[unit.Network]overlay.State) map[unit.Name]route {
	routes := map[unit.Name]route{}
	for _, c := range containers {
		addresses := map[string]string{}
		for n, a := range c.Addresses {
			if held[n].Own.MachineSubnet.Contains(a) {
				addresses[string(n)] = a.String()
			}
		}
		if c.Unit != "" && len(addresses) > 0 && c.Start >= routes[c.Unit].container.Start {
			routes[c.Unit] = route{c, addresses}
		}
	}
	return routes
}

// findContainers brings found and routes up to date, and says whether it could.
func (h *Hook) findContainers() bool {
	var found []Container
	if len(h.held) > 0 {
		var err error
		if found, err = h.Containers(); err != nil {
			h.warnOnce("containers on overlay networks not listed; new ones get no calls", err)
			return false
		}
	}
	was := h.routes
	h.found, h.routes = found, routesOf(found, h.held)
	for _, routes := range []map[unit.Name]route{was, h.routes} {
		for u := range routes {
			if was[u].container.Start != h.routes[u].container.Start || !maps.Equal(was[u].addresses, h.routes[u].addresses) {
				h.rerouted[u] = true
			}
		}
	}
	return true
}

// warnOnce logs a failure that is retried several times a second. h.mu is held.
func (h *Hook) warnOnce(message string, err error) {
	if !h.warned[message] {
		h.warned[message] = true
		h.env.Log.Warn(message, "error", err)
	}
}

// Route returns a unit's addresses. If a member has none, or those of an ended run, it looks at
// once: the report that a unit is active must not be ahead of the watch.
func (h *Hook) Route(u unit.Name) (hook.Route, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.routes[u]
	member := slices.ContainsFunc(h.members[u], func(n unit.Network) bool { return h.held[n].Name != "" })
	if ok && !h.Alive(r.container) || !ok && member {
		h.findContainers()
		if delete(h.rerouted, u); len(h.rerouted) > 0 {
			hook.Signal(h.scan)
		}
		r, ok = h.routes[u]
	}
	return hook.Route{Addresses: r.addresses, HostName: r.container.HostName, Container: r.container.Name}, ok
}

// AwaitWithdrawn waits until no machine sends new calls to any of a unit's addresses, and its
// program has taken the last ones.
func (h *Hook) AwaitWithdrawn(ctx context.Context, u unit.Name) (late []string) {
	var all sync.WaitGroup
	h.mu.Lock()
	r := h.routes[u]
	results := make(chan []string, len(r.addresses))
	for n := range r.addresses {
		s, a := h.held[unit.Network(n)], r.container.Addresses[unit.Network(n)]
		all.Go(func() { results <- h.Config.AwaitWithdrawn(ctx, s, a) })
	}
	h.mu.Unlock()
	all.Wait()
	h.Drain(ctx, r.container.PID)
	close(results)
	for machines := range results {
		late = append(late, machines...)
	}
	slices.Sort(late)
	return slices.Compact(late)
}

// keepMembers follows the containers for as long as the machine holds a network.
func (h *Hook) keepMembers(ctx context.Context) {
	var watch background
	defer watch.stop()
	for restarted := map[unit.Name]time.Time{}; ; {
		h.mu.Lock()
		settled := h.findContainers() && h.leaveUnused()
		if settled {
			clear(h.warned)
		}
		holds, rerouted, strays := len(h.held) > 0, h.rerouted, h.strays()
		h.rerouted = map[unit.Name]bool{}
		h.mu.Unlock()
		if !holds {
			watch.stop()
		} else if watch.cancel == nil {
			watch.start(ctx, func(ctx context.Context) { h.Watch(ctx, func() { hook.Signal(h.scan) }) })
		}
		for u := range rerouted {
			h.env.Units.Report(ctx, u)
		}
		maps.DeleteFunc(restarted, func(_ unit.Name, at time.Time) bool { return time.Since(at) >= restartAgain })
		for u, s := range strays {
			// Until nsrun has the new machine subnet, a restart would end on the old one.
			if restarted[u].IsZero() && h.Defined(s.Name) == s.Own.MachineSubnet {
				restarted[u] = time.Now()
				h.env.Units.Restart(ctx, u, fmt.Sprintf("this machine's addresses on %s have changed to %s", s.Name, s.Own.MachineSubnet))
			}
		}
		var again <-chan time.Time
		if !settled || len(strays) > 0 {
			again = time.After(rescanAfter)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.scan:
		case <-again:
		}
	}
}

// strays are the units that run on an earlier machine subnet of a network, each with that network.
func (h *Hook) strays() map[unit.Name]overlay.State {
	strays := map[unit.Name]overlay.State{}
	for _, c := range h.found {
		for n, a := range c.Addresses {
			if s, holds := h.held[n]; holds && c.Unit != "" && !s.Own.MachineSubnet.Contains(a) {
				strays[c.Unit] = s
			}
		}
	}
	return strays
}

// leaveUnused gives up the networks that have neither their unit nor a container here. It says
// whether all that are left have their unit: a container may die without a change to its record.
func (h *Hook) leaveUnused() (settled bool) {
	settled = true
	for n := range h.held {
		if h.units[n] {
			continue
		}
		if slices.ContainsFunc(h.found, func(c Container) bool { return c.Addresses[n].IsValid() }) {
			settled = false
			continue
		}
		if err := h.dir.Drop(n); err != nil {
			h.warnOnce("overlay network not left", err)
			settled = false
			continue
		}
		delete(h.held, n)
		h.restream = true // if its unit returns at once, the open stream would not repeat the view
		h.env.Log.Info("overlay network left", "network", n)
		h.wakeAll()
	}
	return settled
}
