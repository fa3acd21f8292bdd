package agent

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// hookAgent is the agent as its hooks see it.
type hookAgent struct{ a *Agent }

func (h hookAgent) ShowProgress(ctx context.Context, u unit.Name, reason registry.Reason) {
	h.a.post(ctx, func() {
		if m := h.a.units[u]; m != nil && m.want != nil && m.working && m.want.same(m.planned) {
			m.reason = reason
			m.tried = 0
			h.a.publish(u, m)
		}
	})
}

func (h hookAgent) RecordImages(u hook.Unit, digests map[string]string) error {
	e, _ := h.a.ledger.get(u.Name)
	if e.ImagesOf == u.Hash && maps.Equal(e.Images, digests) {
		return nil
	}
	e.Unit, e.Images, e.ImagesOf = u.Name, digests, u.Hash
	return h.a.ledger.put(e)
}

func (h hookAgent) WithdrawRefusal(ctx context.Context, u unit.Name) (done bool) {
	a := h.a
	return a.call(ctx, func() {
		if a.units[u] != nil {
			a.dirty[u], done = true, true
		} else if done = a.synced && a.verified && !a.cluster.foreign; done {
			a.reporter.set(u, &registry.Observed{Incarnation: a.Incarnation, Reason: registry.ReasonFound}, true)
		}
	}) && done
}

func (h hookAgent) Report(ctx context.Context, u unit.Name) {
	h.a.post(ctx, func() {
		if m := h.a.units[u]; m != nil {
			h.a.publish(u, m)
		}
	})
}

func (h hookAgent) Restart(ctx context.Context, u unit.Name, why string) {
	a := h.a
	a.post(ctx, func() {
		m := a.units[u]
		e, ours := a.ledger.get(u)
		if m == nil || !ours || m.working || !m.state.up() || m.want == nil || m.want.Target != registry.Target_LAUNCHED {
			return
		}
		e.Again = why
		if err := a.ledger.put(e); err != nil {
			a.Log.Warn("unit not restarted", "unit", u, "error", err)
			return
		}
		m.restart, a.dirty[u] = true, true
	})
}

// unitsHere are the units whose files are on this machine.
func (a *Agent) unitsHere(yield func(hook.Unit) bool) {
	for _, u := range slices.Sorted(maps.Keys(a.units)) {
		if src := a.units[u].source; src != nil {
			e, _ := a.ledger.get(u)
			if h, err := load(u, Desired{Secrets: e.Secrets}, src); err == nil && !yield(h) {
				return
			}
		}
	}
}

// noteTriggered tells the hooks of a unit that systemd starts for another, as for a timer.
func (a *Agent) noteTriggered(ctx context.Context, u unit.Name, m *managed, now Status) {
	if m.source == nil || m.want == nil || m.want.Target != registry.Target_LOADED || m.state.up() || !now.up() {
		return
	}
	if h, err := load(u, *m.want, m.source); err == nil {
		_ = a.hooks.Notify(ctx, hook.Triggered, h) // which can't fail
	}
}

// sweep has the hooks remove the data of unit files that no unit here has any more, once
// that is known of all units.
func (a *Agent) sweep() {
	if !a.leftovers || !a.synced || len(a.files.asked) > 0 {
		return
	}
	wanted := map[unit.Hash]bool{}
	for _, m := range a.units {
		if !m.known || m.working {
			return // it is looked at again soon
		}
		if m.want != nil && m.want.Target != registry.Target_GONE {
			wanted[m.want.File] = true
		}
	}
	a.leftovers = false
	inUse := func(file unit.Hash) bool {
		if wanted[file] {
			return true
		}
		for _, m := range a.units {
			if bytes.Contains(m.state.File, []byte(file)) { // a rendered file names its data by the hash
				return true
			}
		}
		return false
	}
	hook.Each(a.hooks, func(s hook.Sweeper) { s.Sweep(inUse) })
}
