package replica

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// restartBlockers restarts the services that keep a waiting unit's volumes out of the pool. Nothing
// else would: their files may be unchanged, or their turn in a release may come after the waiting
// unit's. Their own starts then wait for the pool, too.
func (h *Hook) restartBlockers(ctx context.Context, waiting demand) {
	for _, u := range h.blockers(waiting.uses) {
		h.env.Units.Restart(ctx, u, "its volumes are put into the pool")
	}
}

func (h *Hook) isBlocker(u unit.Name) bool {
	return slices.Contains(h.blockers(func(*registry.Dataset) bool { return true }), u)
}

// blockers returns the services that run with a volume which one of the chosen datasets is to take in.
func (h *Hook) blockers(chosen func(*registry.Dataset) bool) (services []unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, o := range h.orders {
		takesIn := o.Primary == string(h.env.Machine) && !o.Unwanted && !o.Removed
		for _, blocker := range h.reports[name].Blockers {
			user, isOurs := h.users[unit.Name(blocker)]
			isService := isOurs && !user.runsOnce
			if takesIn && isService && chosen(o) {
				services = append(services, user.unit)
			}
		}
	}
	slices.Sort(services)
	return services
}
