package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/unitcmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

func newVolumeMove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move NAME... MACHINE",
		Short: "Move volumes to another machine, and the units that use them",
		Long: `Move volumes to another machine, and the units that use them.

The units must not run meanwhile; --stop stops them and starts them again there. Before
anything stops, the move checks that the machine has enough space, that the units can run
there, and that none of them has further volumes that would stay behind.

The data goes from machine to machine. The old copy is removed once the new one was compared
with it. If the command is interrupted, type it again: it continues where it was, and with
--stop it starts the units that it had stopped.

A replicated volume needs no --stop: its units run on until the machine has caught up, and stop
only for the last increment. That move goes on if the command is interrupted.` + volumeLong,
		Example: "  clusterctl volume move pgdata m2 --stop\n  clusterctl volume move pgdata wal m2 --stop --dry-run",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(2)),
	}
	m := volumeMove{p: p, wait: &await.Flags{}}
	flags := cmd.Flags()
	flags.BoolVar(&m.request.Stop, "stop", false, "stop the units that use the volume, and start them on the new machine")
	flags.BoolVar(&m.request.Keep, "keep", false, "leave the old copy where it is")
	flags.StringVar(&m.request.From, "from", "", "the machine to remove it from, if several have it")
	flags.BoolVar(&m.request.DropAttributes, "drop-attributes", false, "leave out the ACLs and extended attributes that the machine's disk can't store")
	flags.BoolVar(&m.dryRun, "dry-run", false, "make all checks and print the plan, but change nothing")
	flags.DurationVar(&m.wait.Timeout, "timeout", 5*time.Minute, "how long units may take to stop, and to start again")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if m.client, err = p.Client(); err != nil {
			return err
		}
		return m.run(cmd.Context(), args[:len(args)-1], args[len(args)-1])
	}
	return cmd
}

type volumeMove struct {
	p       *cli.Program
	client  *api.Client
	wait    *await.Flags
	request api.VolumePlanRequest
	dryRun  bool
	to      api.Machine
	names   []string // of the volumes
}

func (m *volumeMove) run(ctx context.Context, names []string, machine string) error {
	m.names = names
	all, err := currentVolumes(ctx, m.client, "volume move", names)
	if err != nil {
		return err
	}
	stopped, err := m.leftStopped(ctx)
	if err != nil {
		return err
	}
	if m.to, err = cli.FindMachine(ctx, m.client, "volume move", machine); err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(v api.Volume) bool { return isReplicated(v) && slices.Contains(names, v.Name) }) {
		return m.handOver(ctx, all)
	}
	var plan api.VolumePlan
	resumes := m.request.Stop && len(stopped) > 0
	if !resumes || slices.ContainsFunc(names, func(name string) bool { return !m.arrived(all, name) }) {
		plan, err = m.plan(ctx, all)
	}
	if resumes && err == nil {
		m.resume(&plan, all, stopped)
	} else {
		for _, u := range stopped {
			plan.Notes = append(plan.Notes, fmt.Sprintf("%s is still stopped by an earlier move; finish that with --stop, or afterwards: clusterctl start %[1]s", u.Name))
		}
	}
	for _, note := range plan.Notes {
		fmt.Fprintf(m.p.Stderr, "clusterctl: warning: %s\n", note)
	}
	switch {
	case err != nil:
		return err
	case m.dryRun:
		m.print(plan)
		return nil
	}
	return m.carryOut(ctx, plan, resumes)
}

// leftStopped returns the units that an unfinished move of one of the volumes has stopped. A unit's
// record keeps that reason until its next change, so units that somebody has stopped since are not among them.
func (m *volumeMove) leftStopped(ctx context.Context) ([]api.Unit, error) {
	list, err := m.client.Units(ctx)
	if err != nil {
		return nil, fmt.Errorf("volume move: %w", err)
	}
	return slices.DeleteFunc(list.Units, func(u api.Unit) bool {
		return !slices.ContainsFunc(u.StoppedForVolumes(), func(name string) bool { return slices.Contains(m.names, name) })
	}), nil
}

// arrived says whether the move of a volume is complete.
func (m *volumeMove) arrived(all []api.Volume, name string) bool {
	copies := copiesOf(all, name)
	return len(copies) == 1 && copies[0].Machine == m.to.ID
}

// resume adds the units that an earlier run has stopped to the plan. The plan knows nothing of
// the volumes that have arrived, whose units stay behind if they have Data=fresh.
func (m *volumeMove) resume(plan *api.VolumePlan, all []api.Volume, stopped []api.Unit) {
	for _, u := range stopped {
		if !slices.Contains(plan.Stop, u.Name) {
			plan.Stop = append(plan.Stop, u.Name)
		}
		follows := slices.ContainsFunc(all, func(v api.Volume) bool {
			return v.Machine == m.to.ID && slices.Contains(m.names, v.Name) && slices.Contains(v.Units, u.Name)
		})
		if follows && !u.Global && !u.Overlay && u.On(m.to.ID) == nil && !slices.Contains(plan.Move, u.Name) {
			plan.Move = append(plan.Move, u.Name)
		}
	}
}

func (m *volumeMove) carryOut(ctx context.Context, plan api.VolumePlan, resumes bool) error {
	if err := m.change(ctx, "stop", api.TargetLoaded, plan.Stop); err != nil {
		if ctx.Err() != nil {
			return cli.Failure(api.ExitCanceled, "volume move: interrupted%s", m.toGoOn(plan.Volumes, plan.Stop))
		}
		return err
	}
	for i, v := range plan.Volumes {
		switch err := m.copy(ctx, v); {
		case err == nil:
		case ctx.Err() != nil:
			return cli.Failure(api.ExitCanceled, "volume move: interrupted%s", m.toGoOn(plan.Volumes[i:], plan.Stop))
		case i > 0 || resumes: // the data may be on two machines, so the units can run on neither
			return fmt.Errorf("%w; the move is unfinished%s", err, m.toGoOn(plan.Volumes[i:], plan.Stop))
		default: // they run again where they were
			return errors.Join(err, m.change(ctx, "start", api.TargetLaunched, plan.Stop))
		}
	}
	if err := m.follow(ctx, plan); err != nil {
		return err
	}
	return m.change(ctx, "start", api.TargetLaunched, plan.Stop)
}

// plan has the cluster check the move.
func (m *volumeMove) plan(ctx context.Context, all []api.Volume) (plan api.VolumePlan, err error) {
	names := m.names
	m.request.Machine, m.request.With = string(m.to.ID), names[1:]
	if m.request.From != "" {
		had, err := cli.FindMachine(ctx, m.client, "volume move", m.request.From)
		if err != nil {
			return plan, err
		}
		m.request.From = string(had.ID)
	}
	plan, err = m.client.PlanVolumeMove(ctx, names[0], m.request)
	if err != nil && api.ProblemOf(err).ID == api.OlderClusterd && !m.dryRun && len(names) == 1 {
		return m.planUnchecked(ctx, all, names[0])
	}
	if err != nil {
		return plan, fmt.Errorf("volume move: %w", err)
	}
	return plan, nil
}

// planUnchecked is the plan with control machines that are too old to make one.
func (m *volumeMove) planUnchecked(ctx context.Context, all []api.Volume, name string) (plan api.VolumePlan, err error) {
	v, err := findVolume(all, "volume move", name, m.request.From, string(m.to.ID))
	if err != nil {
		return plan, err
	}
	for _, state := range []string{v.MachineIs, m.to.State} {
		if deploy.OutOfReach(state) {
			return plan, cli.Failure(api.ExitFailed, "volume move: %s can't go from %s to %s: one of them is %s; try again once it is back", name, v.Called(), output.MachineName(m.to), state)
		}
	}
	plan = api.VolumePlan{Volumes: []api.Volume{v}, Notes: []string{"the control machine has an older clusterd, which checks neither free space nor placement before a move"}}
	for _, name := range v.Units {
		u, err := m.client.Unit(ctx, name)
		if err != nil && api.ExitCode(err) != api.ExitUnknown {
			return plan, fmt.Errorf("volume move: %w", err)
		}
		switch s := u.On(v.Machine); {
		case !m.request.Stop || s == nil || s.Assigned != api.TargetLaunched || unit.MakesVolume(name):
		case u.Finished:
			return plan, cli.Failure(api.ExitFailed, "volume move: with an older control machine the finished job %s would run again; upgrade that, or first: clusterctl stop %[1]s", name)
		default:
			plan.Stop = append(plan.Stop, name)
		}
	}
	return plan, nil
}

func (m *volumeMove) print(plan api.VolumePlan) {
	for _, name := range plan.Stop {
		fmt.Fprintf(m.p.Stdout, "Would stop %s\n", name)
	}
	for _, v := range plan.Volumes {
		fmt.Fprintf(m.p.Stdout, "Would move volume %s from %s to %s, %s\n", v.Name, v.Called(), output.MachineName(m.to), phrase.Size(v.Bytes))
	}
	for _, name := range plan.Stop {
		fmt.Fprintf(m.p.Stdout, "Would start %s again\n", name)
	}
}

// toGoOn ends the message of an unfinished move with the commands that finish it.
func (m *volumeMove) toGoOn(left []api.Volume, stopped []unit.Name) string {
	names := m.names
	if m.request.Keep && len(left) > 0 { // the others have two copies now, for which a move is refused
		names = output.Map(left, func(v api.Volume) string { return v.Name })
	}
	next := "clusterctl volume move " + strings.Join(names, " ") + " " + output.MachineName(m.to)
	if m.request.From != "" && len(left) > 0 {
		next += " --from " + left[0].Called()
	}
	if m.request.Keep {
		next += " --keep"
	}
	if m.request.DropAttributes {
		next += " --drop-attributes"
	}
	if len(stopped) == 0 {
		return "; to continue: " + next
	}
	return fmt.Sprintf(", with %s stopped; to continue: %s --stop", phrase.Join(stopped, " "), next)
}

// follow moves the units that don't follow their volumes by themselves, and waits until they
// have left: where they were, they would start with empty ones.
func (m *volumeMove) follow(ctx context.Context, plan api.VolumePlan) error {
	ctx, cancel := context.WithTimeout(ctx, m.wait.Timeout)
	defer cancel()
	for _, name := range plan.Move {
		asked, err := m.client.Move(ctx, name, m.to.ID)
		if err == nil && slices.Contains(plan.Stop, name) {
			err = m.awaitMove(ctx, asked)
		}
		if err != nil {
			return fmt.Errorf("volume move: the data is on %s, but %s did not follow, and nothing was started: %w; see clusterctl explain %[2]s", output.MachineName(m.to), name, err)
		}
	}
	return nil
}

func (m *volumeMove) awaitMove(ctx context.Context, asked api.Unit) error {
	for u, err := range m.client.Watch(ctx, asked.Name) {
		switch {
		case err != nil || u.On(m.to.ID) != nil:
			return err
		case u.Revision >= asked.Revision && u.Wish != nil && len(u.Wish.Declined) > 0:
			return cli.Failure(api.ExitUnplaced, "%s", strings.Join(u.Wish.Declined, "; "))
		}
	}
	return ctx.Err()
}

func (m *volumeMove) change(ctx context.Context, verb, target string, units []unit.Name) error {
	request := api.Apply{Why: "its volume is moved"}
	if target == api.TargetLoaded {
		request.VolumeMove, request.Why = m.names, registry.WhyVolumeMove+strings.Join(m.names, " ")
	}
	request.Changes = output.Map(units, func(name unit.Name) api.Change { return api.Change{Name: name, Target: target, Existing: true} })
	return unitcmd.Apply(ctx, m.p, m.client, verb, request, units, nil, m.wait)
}

func (m *volumeMove) copy(ctx context.Context, v api.Volume) error {
	line := m.p.Live()
	began := time.Now()
	arrived := int64(0)
	move := m.request.VolumeMove
	move.From = string(v.Machine)
	err := m.client.MoveVolume(ctx, v.Name, move, func(now api.VolumeProgress) {
		arrived = now.Bytes
		text := fmt.Sprintf("%s: %s", v.Name, phrase.Size(uint64(now.Bytes)))
		if now.Of > 0 {
			text += fmt.Sprintf(" of %s", phrase.Size(uint64(max(now.Of, now.Bytes))))
		}
		if spent := time.Since(began).Seconds(); spent > 1 {
			text += fmt.Sprintf(", %s/s", phrase.Size(uint64(float64(now.Bytes)/spent)))
		}
		line.Show(text)
	})
	line.Clear()
	if err != nil {
		return fmt.Errorf("volume move: %w", err)
	}
	kept := ""
	if move.Keep {
		kept = "; the old copy stays on " + v.Called()
	}
	fmt.Fprintf(m.p.Stdout, "Volume %s moved to %s, %s copied%s\n", v.Name, output.MachineName(m.to), phrase.Size(uint64(arrived)), kept)
	return nil
}
