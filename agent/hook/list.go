package hook

import "context"

// List is an agent's hooks, in order.
type List []Hook

// Needs is what u needs of all hooks.
func (l List) Needs(u Unit) (all Needs) {
	for i, h := range l {
		n := h.Needs(u)
		all.add(i, n.Steps)
		all.DropIn = append(all.DropIn, n.DropIn...)
		all.Reloads = all.Reloads || n.Reloads
	}
	return all
}

// Repairs is what an idle unit needs of each [Repairer].
func (l List) Repairs(u Unit) (all Needs) {
	for i, h := range l {
		if r, ok := h.(Repairer); ok {
			all.add(i, r.Repairs(u))
		}
	}
	return all
}

func (n *Needs) add(owner int, steps []Step) {
	for _, s := range steps {
		s.owner = owner
		n.Steps = append(n.Steps, s)
	}
}

// Do has a step carried out by the hook that asked for it.
func (l List) Do(ctx context.Context, step Step, u Unit) error {
	return l[step.owner].Do(ctx, step, u)
}

// Notify tells each hook of an event, up to the first error.
func (l List) Notify(ctx context.Context, e Event, u Unit) error {
	for _, h := range l {
		if err := h.Notify(ctx, e, u); err != nil {
			return err
		}
	}
	return nil
}

// Each calls do with each hook that is a T.
func Each[T any](l List, do func(T)) {
	for _, h := range l {
		if t, ok := h.(T); ok {
			do(t)
		}
	}
}
