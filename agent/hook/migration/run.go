package migration

import (
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/publish"
)

const (
	// lookInterval is the time between two looks, and the age at which a run counts as slow.
	lookInterval = 3 * time.Second
	// earlyInterval takes its place while a run is younger, so that the first look comes within a watch.
	earlyInterval = time.Second
	// recoveryMax covers a client's longest pause in a crash loop, and its start.
	recoveryMax = 2 * time.Minute
)

// run is the present run of a unit.
type run struct {
	started  time.Time
	health   string
	slow     bool      // a look has found it not ready
	end      time.Time // of its clients' time to recover; zero: it is not ready yet
	isClosed bool      // the previous run has listened, and this one has not yet
	over     bool      // no release waits for it any more
}

// isNotListening says that a former server has not been seen to listen, and has no health check to tell.
func (r run) isNotListening() bool { return r.isClosed && r.health == "" }

// after returns the run after a look. Clients get as long to recover as they have waited, since
// their pauses grow with that time.
func (r run) after(prepares bool, now time.Time) run {
	age := now.Sub(r.started)
	r.isClosed = r.isClosed && prepares
	switch {
	case !r.end.IsZero():
	case prepares && age < hook.MigrationMax:
		r.slow = true
		return r
	case r.slow && !prepares:
		r.end = now.Add(min(age, recoveryMax))
	default:
		r.end = now
	}
	r.over = !now.Before(r.end)
	return r
}

// Listeners returns the addresses at which each TCP port is open in the network of a process.
type Listeners func(pid int) map[uint16][]netip.Addr

// prepares says that a container has data, and is not ready. Without a health check or an exposed
// port, nothing says that it will ever listen.
func (l Listeners) prepares(c *store.Container, health string) bool {
	if health == "healthy" || !hasData(c) {
		return false
	}
	isServer := health != "" || len(exposedPorts(c)) > 0
	return health == "starting" || isServer && !l.Listens(c)
}

// servesData says that a container listens, and that [Listeners.prepares] would notice if it did not.
func (l Listeners) servesData(c *store.Container) bool {
	return hasData(c) && len(exposedPorts(c)) > 0 && l.Listens(c)
}

func hasData(c *store.Container) bool {
	return slices.ContainsFunc(c.Volumes, func(v store.Volume) bool { return !v.ReadOnly && !v.Made })
}

// Listens says whether a container is known to accept connections. Some programs listen at loopback
// while they prepare their data. In a shared network, only the exposed ports count as the container's.
func (l Listeners) Listens(c *store.Container) bool {
	if !c.Running() {
		return false
	}
	hasOwnNetwork := c.Network == "bridge" && c.Pod == ""
	exposed := exposedPorts(c)
	for port, addresses := range l(c.Live.PID) {
		covers := func(p publish.Port) bool { return p.Inside <= port && port <= p.InsideLast }
		isOwn := hasOwnNetwork || slices.ContainsFunc(exposed, covers)
		if isOwn && slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() }) {
			return true
		}
	}
	return false
}

func exposedPorts(c *store.Container) (tcp []publish.Port) {
	for _, text := range c.Expose {
		if p, err := publish.ParseExpose(text); err == nil && p.Protocol == "tcp" {
			tcp = append(tcp, p)
		}
	}
	return tcp
}
