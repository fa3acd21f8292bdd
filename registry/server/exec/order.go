package exec

import (
	"context"
	"fmt"
	"io"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
)

// checkOrder refuses a bad order, and one that changes something where only reading is allowed.
func checkOrder(readOnly bool, handle func(*route.Request, api.Order) error) func(*route.Request, api.Order) error {
	return func(r *route.Request, o api.Order) error {
		if err := o.Check(); err != nil {
			return err
		}
		if o.Looks() != readOnly {
			return api.BadRequest("%s is asked for by another path", o.Verb)
		}
		return handle(r, o)
	}
}

func (h handlers) localOrder(r *route.Request, o api.Order) error {
	name, err := h.LocalUnit(r)
	if err != nil {
		return err
	}
	return h.orderHere(r, name, o)
}

// unitOrder asks the unit's machine to carry out an order.
func (h handlers) unitOrder(r *route.Request, o api.Order) error {
	u, err := h.LocateOne(r, o.Verb)
	if err != nil {
		return err
	}
	m := u.On[0].Machine
	for _, other := range o.Also { // the machine's own units are not the caller's business
		if _, there := h.Copy.Get(registry.ObservedKey(m, other)); !there {
			return api.NotFound("%s %s: it is not on machine %s", o.Verb, other, m.Short())
		}
	}
	if !o.Looks() {
		about := []any{"unit", u.Name, "machine", m, "verb", o.Verb}
		if o.Signal != "" {
			about = append(about, "signal", o.Signal)
		}
		r.Audit.Add(about...)
	}
	if m == h.Machine {
		return h.orderHere(r, u.Name, o)
	}
	client, err := h.Peer(u.Picture, m)
	if err != nil {
		return fmt.Errorf("%s %s: %w", o.Verb, u.Name, err)
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) { return client.LocalOrder(ctx, u.Name, o, out) })
}

// orderHere carries an order out on this machine.
func (h handlers) orderHere(r *route.Request, name unit.Name, o api.Order) error {
	if h.executor == nil {
		return route.RunsNothing()
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		exit, err := h.executor.Order(ctx, name, o, out)
		if ctx.Err() != nil {
			err = route.CutShort(ctx)
		}
		return exit, err
	})
}
