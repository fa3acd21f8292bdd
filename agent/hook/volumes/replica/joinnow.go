package replica

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A volume joins a dataset only while no container has it, and no standby takes over until then. So
// for an order with JoinsNow, the hook restarts the volume's services. Each start waits until the
// other services have stopped, and then for the copy.

const (
	// joinRestartEvery repeats the request, which the agent ignores while a unit has steps under way.
	joinRestartEvery = time.Second
	// sharerStopMax is how long a stopped service waits for the others that have its volume.
	sharerStopMax = 2 * time.Minute
)

// joinRestart is the one restart that a service gets for a join. A join that fails must not stop
// the service again and again.
type joinRestart struct {
	dataset string
	askedAt time.Time
	done    bool
}

func (h *Hook) restartForJoins(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.toJoin:
		}
		for backoff.Sleep(ctx, joinRestartEvery) {
			services := h.planJoinRestarts()
			if len(services) == 0 {
				break
			}
			for _, u := range services {
				h.env.Units.Restart(ctx, u, "its volumes join the replicated ones")
			}
		}
	}
}

// planJoinRestarts notes and returns the services that are to be restarted now.
func (h *Hook) planJoinRestarts() (services []unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, o := range h.orders {
		for _, u := range h.servicesInTheWay(name, o.Joining) {
			h.joinRestarts[u] = joinRestart{dataset: name, askedAt: time.Now()}
			services = append(services, u)
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// servicesInTheWay returns the services whose restart lets one of some volumes join a dataset. It
// omits a volume that a job or a foreign container has, too. The lock is held.
func (h *Hook) servicesInTheWay(dataset string, volumes []string) (services []unit.Name) {
	mustRunOn := func(u unit.Name) bool {
		user, isOurs := h.users[u]
		mustRunOn := user.runsOnce || user.inQuorum
		return !isOurs || mustRunOn || h.joinRestarts[u].done
	}
	for _, volume := range volumes {
		if users := h.reports[dataset].JoinBlockers[volume]; !slices.ContainsFunc(users, mustRunOn) {
			services = append(services, users...)
		}
	}
	return services
}

// awaitsSharers says that a starting unit must let others stop first. A start for another reason, as
// in a release, counts as the unit's restart. The lock is held.
func (h *Hook) awaitsSharers(d demand, dataset string) bool {
	others := h.servicesInTheWay(dataset, d.volumes)
	if !d.starting || len(others) == 0 || slices.Contains(others, d.unit) {
		return false
	}
	if _, isAsked := h.joinRestarts[d.unit]; !isAsked {
		h.joinRestarts[d.unit] = joinRestart{dataset: dataset, askedAt: time.Now()}
	}
	return time.Since(h.joinRestarts[d.unit].askedAt) < sharerStopMax
}

// endJoinRestart notes that a unit was admitted. The lock is held.
func (h *Hook) endJoinRestart(d demand) {
	if restart, isAsked := h.joinRestarts[d.unit]; isAsked && d.starting {
		restart.done = true
		h.joinRestarts[d.unit] = restart
	}
}

// forgetJoinRestarts allows new restarts once an order has a joining volume that the last one
// lacked, or none. The lock is held.
func (h *Hook) forgetJoinRestarts(dataset string, before []string, o *registry.Dataset) {
	isNew := func(volume string) bool { return !slices.Contains(before, volume) }
	hasEnded := len(o.GetJoining()) == 0
	hasGrown := slices.ContainsFunc(o.GetJoining(), isNew)
	maps.DeleteFunc(h.joinRestarts, func(_ unit.Name, r joinRestart) bool {
		isOutdated := hasEnded || hasGrown && r.done
		return r.dataset == dataset && isOutdated
	})
}
