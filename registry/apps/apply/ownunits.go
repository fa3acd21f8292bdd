package apply

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// A machine refuses a unit of the cluster that has the name of one of its own. But a key such as
// Wants= would then start the machine's unit, although the name is that of a unit of the set. Only
// the machines know their units, so they are asked when a deployer's unit begins to name one.

// newlyStarted returns the services and timers that units start with themselves after the steps,
// and did not before.
func (c *checker) newlyStarted() (names []unit.Name) {
	view := c.snapshot.View
	for _, s := range c.steps {
		if !s.bringsNew(view) {
			continue
		}
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
		before := confine.Holds(s.name, view.File(unit.Hash(old.GetFile())))
		for _, claim := range confine.Holds(s.name, c.member(view, s).Text) {
			if name := unit.Name(claim.Name); claim.Kind == confine.Unit && name.Type() != "target" && !slices.Contains(before, claim) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// askedAtOnce is how many machines are asked for their units at the same time.
const askedAtOnce = 32

// checkOwnUnits refuses the newly started names if a live machine has such a unit, or doesn't say.
func (c *checker) checkOwnUnits(ctx context.Context) error {
	names := c.newlyStarted()
	if len(names) == 0 {
		return nil
	}
	ask := func(ctx context.Context, p *status.Snapshot, m host) error {
		return c.applier.askOwnUnits(ctx, p, m, names)
	}
	for err := range askEach(ctx, c.snapshot, liveHosts(c.snapshot.View).machines, ask) {
		return err
	}
	return nil
}

// askEach calls ask for some machines at a time, and yields its errors in their order.
func askEach(ctx context.Context, p *status.Snapshot, machines []host, ask func(context.Context, *status.Snapshot, host) error) iter.Seq[error] {
	return func(yield func(error) bool) {
		ctx, cancel := context.WithTimeout(ctx, verifyWait)
		defer cancel()
		for some := range slices.Chunk(machines, askedAtOnce) {
			errs := make([]error, len(some))
			var asking sync.WaitGroup
			for i, m := range some {
				// A snapshot caches what it has read, so each goroutine needs its own.
				own := status.New(p.View, p.Files, p.Health, p.Now)
				asking.Go(func() {
					ctx, cancel := context.WithTimeout(ctx, askWait)
					defer cancel()
					errs[i] = ask(ctx, own, m)
				})
			}
			asking.Wait()
			for _, err := range errs {
				if err != nil && !yield(err) {
					return
				}
			}
		}
	}
}

func (h Applier) askOwnUnits(ctx context.Context, p *status.Snapshot, m host, names []unit.Name) error {
	var said bytes.Buffer
	_, err := h.Ask(p, m.id, func(at control.Local) (int, error) { return at.Verify(ctx, api.VerifyRequest{Names: names}, &said) })
	switch own := strings.Fields(said.String()); {
	case err != nil:
		return api.NoAnswer("apply: ask whether a machine has a unit %s of its own: %v; nothing was changed, try again", names[0], err)
	case len(own) > 0:
		return api.Refused("%s: machine %s has a unit of that name, which the application's units would start instead; rename it", strings.Join(own, ", "), m.machine)
	}
	return nil
}
