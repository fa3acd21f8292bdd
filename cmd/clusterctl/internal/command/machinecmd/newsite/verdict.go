package newsite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Judge waits for the units, prints the problems that remain, and fails if the site doesn't work.
func (s Site) Judge(ctx context.Context) error {
	unstarted := s.awaitUnits(ctx)
	return errors.Join(unstarted, s.reportProblems(ctx))
}

// awaitUnits is for units that still pull their images, or are not healthy yet: status has no problem
// for those. It has one for a unit without a machine.
func (s Site) awaitUnits(ctx context.Context) error {
	units, err := s.API.Units(ctx)
	if err != nil {
		return err
	}
	isUnreachable := func(state api.UnitState) bool { return deploy.OutOfReach(state.MachineIs) }
	var goals []deploy.Goal
	for _, u := range units.Units {
		isPlaced := len(u.States) > 0 && u.Pending == nil && !slices.ContainsFunc(u.States, isUnreachable)
		isToRun := u.Target == api.TargetLaunched && !u.Finished && !u.Overlay
		if isPlaced && isToRun {
			goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Name: u.Name, Generation: u.Generation})
		}
	}
	wait := await.Flags{Timeout: 5 * time.Minute}
	return wait.Wait(ctx, s.Program, s.API, "start", goals...)
}

// reportProblems prints those of clusterctl status. The lost machines are no news, so they get one note.
func (s Site) reportProblems(ctx context.Context) error {
	report, err := attention.Ask(ctx, s.API)
	if err != nil {
		return err
	}
	machines, err := s.API.MachinesUncounted(ctx)
	if err != nil {
		return err
	}
	all, _ := attention.Split(report.Problems)
	lost := slices.DeleteFunc(machines.Machines, func(m api.Machine) bool { return m.State == api.StateAlive })
	var broken []string
	for _, problem := range all {
		if slices.ContainsFunc(lost, func(m api.Machine) bool { return m.ID == problem.Machine }) {
			continue
		}
		s.Warn(strings.Map(phrase.Printable, fmt.Sprintf("%s %s; %s", problem.About, problem.What, problem.Next)))
		if problem.Bad && !problem.Undecided {
			broken = append(broken, problem.About)
		}
	}
	if len(lost) > 0 {
		names := strings.Join(output.Map(lost, output.MachineName), " ")
		s.Note("clusterctl: note: if the old machines are lost for good: clusterctl machine remove %s", names)
	}
	if len(broken) > 0 {
		return cli.Failure(api.ExitFailed, "machine add: the cluster is restored, but has problems with %s; see clusterctl status", phrase.SomeOf(broken))
	}
	return nil
}
