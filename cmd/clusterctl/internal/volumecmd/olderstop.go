package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/unitcmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// whileStopped takes steps between the stop and the start of units. Each step changes all or nothing,
// so if a later one fails, the data may not fit together, and the units stay stopped.
func (w *watcher) whileStopped(ctx context.Context, stop, start []unit.Name, steps ...func() error) error {
	if len(stop) > 0 {
		w.p.Note("clusterctl: note: the control machine has an older clusterd; if this command is killed, %s will stay stopped", phrase.Join(stop, " "))
	}
	restart := func(units []unit.Name) error {
		return w.setTarget(context.WithoutCancel(ctx), "start", api.TargetLaunched, units)
	}
	if err := w.setTarget(ctx, "stop", api.TargetLoaded, stop); err != nil {
		return errors.Join(err, restart(stop))
	}
	for i, step := range steps {
		err := step()
		mayHaveActed := ctx.Err() != nil || api.ExitCode(err) == api.ExitNoAnswer
		switch partial := i > 0 || mayHaveActed && len(steps) > 1; {
		case err == nil:
		case partial && len(stop) > 0:
			return fmt.Errorf("%w; it is unfinished, so its units are not started; repeat it, and then: clusterctl start %s", err, phrase.Join(stop, " "))
		default:
			return errors.Join(err, restart(stop))
		}
	}
	return restart(start)
}

func (w *watcher) setTarget(ctx context.Context, verb, target string, units []unit.Name) error {
	changes := output.Map(units, func(name unit.Name) api.Change { return api.Change{Name: name, Target: target, Existing: true} })
	return unitcmd.Apply(ctx, w.p, w.client, verb, api.Apply{Why: w.verb, Changes: changes}, units, nil, w.wait)
}

// moveFresh moves the units with Data=fresh. Where they were, they would start with empty volumes.
func (w *watcher) moveFresh(ctx context.Context, plan api.VolumePlan, to registry.MachineID) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(w.wait.Timeout, defaultTimeout))
	defer cancel()
	for _, name := range plan.Move {
		asked, err := w.client.Move(ctx, name, to)
		if err == nil && slices.Contains(plan.Stop, name) {
			err = w.awaitArrival(ctx, asked, to)
		}
		if err != nil {
			return fmt.Errorf("the data has arrived, but clusterctl move %s %s has failed: %w", name, to, err)
		}
	}
	return nil
}

func (w *watcher) awaitArrival(ctx context.Context, asked api.Unit, to registry.MachineID) error {
	for u, err := range w.client.Watch(ctx, asked.Name) {
		switch {
		case err != nil || u.On(to) != nil:
			return err
		case u.Revision >= asked.Revision && u.Wish != nil && len(u.Wish.Declined) > 0:
			return cli.Failure(api.ExitUnplaced, "%s", strings.Join(u.Wish.Declined, "; "))
		}
	}
	return ctx.Err()
}
