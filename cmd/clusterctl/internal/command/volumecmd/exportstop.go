package volumecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// restartRequestMax is how long an interrupted export tries to have its units started again.
const restartRequestMax = 30 * time.Second

// unitPause stops the units of a volume for its export.
type unitPause struct {
	p      *cli.Program
	client *api.Client
	units  []unit.Name // that may have been stopped
}

// begin returns once the units have stopped. end must follow, also after an error.
func (u *unitPause) begin(ctx context.Context, v api.Volume) error {
	plan, err := rpc.Do(ctx, u.client, rpc.With(rpc.At(volumecalls.PlanExportCall, v.Name), "machine", string(v.Machine)),
		api.None{})
	if err != nil || len(plan.Stop) == 0 {
		return err
	}
	u.units = plan.Stop
	goals, err := u.change(ctx, api.TargetLoaded, deploy.VerbStop)
	if err != nil {
		return err
	}
	return u.await(ctx, "stop", goals)
}

// end starts the units again, also if ctx has ended.
func (u *unitPause) end(ctx context.Context) error {
	if len(u.units) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), restartRequestMax)
	defer cancel()
	goals, err := u.change(asking, api.TargetLaunched, deploy.VerbStart)
	if err != nil {
		return fmt.Errorf("start its units again: %w; run: clusterctl start %s", err, phrase.Join(u.units, " "))
	}
	if ctx.Err() != nil {
		return nil
	}
	return u.await(ctx, "start", goals)
}

func (u *unitPause) change(ctx context.Context, target string, verb deploy.Verb) (goals []deploy.Goal, _ error) {
	request := api.Apply{Why: "for the export of a volume"}
	for _, name := range u.units {
		request.Changes = append(request.Changes, api.Change{Name: name, Target: target})
	}
	applied, err := u.client.Apply(ctx, request)
	for _, changed := range applied.Units {
		goals = append(goals, deploy.Goal{Verb: verb, Name: changed.Name, Generation: changed.Generation})
	}
	return goals, err
}

// await prints to standard error, because standard output may be the archive.
func (u *unitPause) await(ctx context.Context, verb string, goals []deploy.Goal) error {
	stdout := u.p.Stdout
	defer func() { u.p.Stdout = stdout }()
	u.p.Stdout = u.p.Stderr
	return await.Wait(ctx, u.p, u.client, verb, goals, defaultTimeout)
}
