package replica

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A primary that has stalled still has its lease, so nothing would end its units, and a stop would
// wait for the disk. The leader therefore asks for them to be killed, and promotes a standby when
// the report says that they are. Neither step needs the disk or the copy service.

// toKill returns the units that an election wants killed on this machine.
func (h *Hook) toKill(o *registry.Dataset) (units []unit.Name) {
	if o.Primary != string(h.env.Machine) || o.Term.GetEpoch() < h.env.Epoch() {
		return nil
	}
	for _, name := range o.DismissalOf(o.Primary).GetUnits() {
		units = append(units, unit.Name(name))
	}
	return units
}

func (h *Hook) followDismissals(ctx context.Context) {
	for {
		h.mu.Lock()
		orders := maps.Clone(h.orders)
		changed := h.changed
		maps.DeleteFunc(h.killedIn, func(name string, term *registry.Term) bool {
			return term.Compare(orders[name].GetTerm()) != 0
		})
		h.mu.Unlock()
		isDone := true
		for _, name := range slices.Sorted(maps.Keys(orders)) {
			isDone = h.killUnits(ctx, name, orders[name]) && isDone
		}
		if !isDone && backoff.Sleep(ctx, retryAfter) {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// killUnits returns false if it has to be called again.
func (h *Hook) killUnits(ctx context.Context, name string, o *registry.Dataset) bool {
	units := h.toKill(o)
	if len(units) == 0 || h.killTerm(name) != nil {
		return true
	}
	if err := h.env.Evict(ctx, units); err != nil {
		h.env.Log.Warn("units of a stalled volume not ended yet", "dataset", name, "error", err)
		return false
	}
	h.mu.Lock()
	h.killedIn[name] = o.Term
	h.mu.Unlock()
	hook.Signal(h.toRegistry)
	reason := o.DismissalOf(o.Primary).Stall.Describe("this machine")
	h.env.Log.Warn("units killed, so that a standby can take over", "units", units, "reason", reason)
	return true
}

// killTerm returns the election for which a dataset's units were killed; nil: none.
func (h *Hook) killTerm(name string) *registry.Term {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.killedIn[name]
}

// withKill adds that election to a report.
func (h *Hook) withKill(name string, report []byte) []byte {
	term := h.killTerm(name)
	if term == nil {
		return report
	}
	r, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: report})
	if err != nil {
		return report
	}
	r.KilledIn = term
	return registry.Encode(r)
}
