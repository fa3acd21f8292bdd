package depends

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

// WaitMax is how long a service waits. It may well work without its dependency.
const WaitMax = registry.DependencyWaitMax

// Hook carries out the start orders of assignments.
type Hook struct {
	hook.Nop
	env hook.Env
}

// New returns the hook.
func New(env hook.Env) *Hook { return &Hook{env: env} }

// Needs implements [hook.Hook].
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if u.Held {
		n.Steps = []hook.Step{{Name: "await the dependencies of " + string(u.Name), When: hook.BeforeStart, Reason: "it has a start order"}}
	}
	return n
}

// Do implements [hook.Hook]. It fails only if ctx ends.
func (h *Hook) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	began := time.Now()
	limit := time.AfterFunc(WaitMax, stop)
	defer limit.Stop()
	var order *registry.StartOrder
	cleared := false
	read := func(rec registry.Record) {
		a, err := registry.Decode[registry.Assignment](rec)
		if err != nil || a.GetTarget() != registry.Target_LAUNCHED {
			return // the agent ends ctx
		}
		order = a.Order
		if order == nil || order.ClearedFor == h.env.Boot {
			cleared = true
			stop()
		} else if order.StoppingOn != "" {
			stopMax := max(WaitMax, time.Duration(order.StopMaxMs)*time.Millisecond)
			limit.Reset(time.Until(began.Add(stopMax)))
			h.env.Agent.ShowProgress(ctx, u.Name, oldCopyReason(order))
		} else if order.Awaited != "" {
			h.env.Agent.ShowProgress(ctx, u.Name, registry.DependencyReason(order.Awaited))
		}
	}
	own := registry.Single(registry.AssignmentKey(h.env.Machine, u.Name))
	_ = registry.Follow(waiting, h.env.Reader, []registry.Range{own}, registry.Following{
		Snapshot: func(_ registry.Range, p registry.Part) {
			for _, rec := range p.Records {
				read(rec)
			}
		},
		Changes: func(_ registry.Range, c registry.Changes) {
			for _, e := range c.Events {
				if !e.Deleted {
					read(e.Record)
				}
			}
		},
		State: func(error) {}, // the agent logs that
	}, h.env.Log)
	<-waiting.Done() // an error that ends the watch also ends the agent
	if !cleared && ctx.Err() == nil {
		h.warnOfLimit(u, order, time.Since(began).Round(time.Second))
	}
	h.env.Agent.ShowProgress(ctx, u.Name, registry.Reason{})
	return ctx.Err()
}

func (h *Hook) warnOfLimit(u hook.Unit, order *registry.StartOrder, waited time.Duration) {
	if machine := order.GetStoppingOn(); machine != "" {
		h.env.Log.Warn("unit starts although its old instance has not stopped", "unit", u.Name, "on", machine, "waited", waited)
		return
	}
	h.env.Log.Warn("unit starts without its dependency", "unit", u.Name, "dependency", order.GetAwaited(), "waited", waited)
}

func oldCopyReason(order *registry.StartOrder) registry.Reason {
	text := "waits for the stop of " + order.Awaited + " on " + order.StoppingOn
	return registry.Reason{Kind: registry.KindWait, Text: text}
}
