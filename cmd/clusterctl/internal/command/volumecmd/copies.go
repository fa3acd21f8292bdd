package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	lagWait  = 2 * time.Second // for all primaries together; the list is of use without
	pollEach = 100 * time.Millisecond
	// promoteWait is how long the leader gets to promote a copy.
	promoteWait = 15 * time.Second
)

func isReplicated(v api.Volume) bool { return v.Replication != nil }

func anyReplicated(all []api.Volume, names []string) bool {
	return slices.ContainsFunc(all, func(v api.Volume) bool { return isReplicated(v) && slices.Contains(names, v.Name) })
}

// AddLags asks the primaries how far their standbys are behind.
func AddLags(ctx context.Context, client *api.Client, volumes []api.Volume) {
	ctx, cancel := context.WithTimeout(ctx, lagWait)
	defer cancel()
	lags := map[string]api.VolumeLag{}
	for _, v := range volumes {
		if !isReplicated(v) || len(v.Replication.Standbys) == 0 {
			continue
		}
		lag, asked := lags[v.Replication.Dataset]
		if !asked {
			lag, _ = api.VolumeLagCall.At(v.Name).Do(ctx, client, api.None{}) // the list then shows no figure
			lags[v.Replication.Dataset] = lag
		}
		for i, s := range v.Replication.Standbys {
			if behind, known := lag.Standbys[s.Machine]; known {
				v.Replication.Standbys[i].Lag = &behind
			}
		}
	}
}

// describeStandbys is the cell of the column STANDBYS.
func describeStandbys(v api.Volume) string {
	if !isReplicated(v) || len(v.Replication.Standbys) == 0 {
		return "-"
	}
	return strings.Join(output.Map(v.Replication.Standbys, func(s api.Standby) string {
		var state []string
		if s.Lag != nil {
			state = append(state, s.Lag.Round(time.Second).String()+" behind")
		}
		switch {
		case s.Problem != "":
			state = append(state, "failing")
		case s.Unready != "":
			state = append(state, "not ready")
		case !s.InSync:
			state = append(state, "catching up")
		case s.Lag == nil:
			state = append(state, "in sync")
		}
		return output.HostOf(s.MachineName) + " (" + strings.Join(state, ", ") + ")"
	}), ", ")
}

// noteConfirmation says below a list that confirm= has paused or lapsed.
func noteConfirmation(p *cli.Program, v api.Volume) {
	switch r := v.Replication; {
	case r == nil:
	case r.Pause != "":
		p.Note("clusterctl: note: writes to %s are paused: %s; see clusterctl volume problems", v.Name, r.Pause)
	case !r.LapseSince.IsZero():
		p.Note("clusterctl: note: since %s, writes to %s are confirmed without a standby; see clusterctl volume problems",
			output.LocalTime(r.LapseSince, time.DateTime), v.Name)
	}
}

var errNotReplicated = errors.New("is no longer replicated")

// awaitVolume polls a replicated volume until done says so, or returns an error.
func awaitVolume(ctx context.Context, client *api.Client, verb, name string, done func(api.Volume) (bool, error)) error {
	for {
		all, err := currentVolumes(ctx, client, verb, nil)
		if err != nil {
			return err
		}
		v, err := findVolume(all, verb, name, "", "")
		if err != nil {
			return err
		}
		if !isReplicated(v) {
			return fmt.Errorf("%s: %s %w", verb, name, errNotReplicated)
		}
		if ended, err := done(v); ended || err != nil {
			return err
		}
		if !backoff.Sleep(ctx, pollEach) {
			return ctx.Err()
		}
	}
}

func newVolumePromote(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "promote NAME",
		Short: "Accept lost writes, and let a standby copy of a volume take over",
		Long: `Let the newest reachable copy of a replicated volume take over, although it may be further behind
than MaxLoss= allows. If the former primary returns, the writes that only it has are kept there
as a snapshot.

It also takes a volume from a primary that only its standbys still hear. That primary's units are
stopped first. The same goes for a primary whose disk was reverted,
if clusterctl status asks you to choose.

If no copy is left, or a new volume holds its units because its name has backups, they start without
the data. To get it back instead, use clusterctl restore. The same goes for a volume or a directory,
given by its path, that was lost with a removed machine, or whose disk is missing.`,
		Example: "  clusterctl volume promote pgdata --yes",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		const verb = "volume promote"
		ctx := cmd.Context()
		wasLost, err := giveUpLost(ctx, p, client, path.Clean(args[0]), *yes)
		if err != nil {
			return err
		}
		all, err := currentVolumes(ctx, client, verb, args)
		var v api.Volume
		if err == nil {
			v, err = findVolume(all, verb, args[0], "", "")
		}
		if wasLost && promoteQuestion(v) == "" { // a volume in a pool has a record that may wait, too
			return nil
		}
		if err != nil {
			return err
		}
		if question := promoteQuestion(v); question != "" && !*yes && !wasLost {
			if err := p.Confirm(ctx, verb, question); err != nil {
				return err
			}
		}
		if err := api.PromoteVolumeCall.At(v.Name).Send(ctx, client, api.None{}); err != nil {
			return fmt.Errorf("%s: %w", verb, err)
		}
		return awaitPromotion(ctx, p, client, v)
	})
	return cmd
}

func isHeld(v api.Volume) bool { return v.Backup != nil && v.Backup.Held }

// promoteQuestion is empty if there is nothing to promote. The cluster then says why.
func promoteQuestion(v api.Volume) string {
	if !isReplicated(v) {
		return ""
	}
	names, confirmed := v.Name, ""
	if len(v.Replication.Volumes) > 1 {
		names = strings.Join(v.Replication.Volumes, ", ")
	}
	if v.Replication.Confirms && !slices.ContainsFunc(v.Replication.Standbys, func(s api.Standby) bool { return s.InSync }) {
		confirmed = " That may include writes that callers saw confirmed."
	}
	switch {
	case v.Replication.OnGrant:
		return "Stop the units of " + names + " on " + v.Called() + ", and let a standby take over? The last writes may be lost." + confirmed
	case v.Replication.Waits == "" && !isHeld(v):
		return ""
	case isHeld(v):
		return "Start the units of " + v.Name + " without the data that the backups of their new volumes have?"
	case v.Backup != nil && len(v.Replication.Standbys) == 0:
		return "Go on without the data of " + names + " that " + v.Called() + " had, and without restoring a backup?" + confirmed
	}
	return "Go on without the writes to " + names + " that only " + v.Called() + " has?" + confirmed
}

func isSettled(v api.Volume) bool { return v.Replication.Waits == "" && !v.Replication.OnGrant }

func awaitPromotion(ctx context.Context, p *cli.Program, client *api.Client, was api.Volume) error {
	const verb = "volume promote"
	end, now := time.Now().Add(promoteWait), was
	if isReplicated(was) && was.Replication.OnGrant { // the primary must count as dead first, and both its leases must end
		end = end.Add(time.Minute)
	}
	// A volume with a stalled primary is the only kind that looks sound, and that the cluster promotes.
	wasStalled := isReplicated(was) && isSettled(was) && !isHeld(was)
	err := awaitVolume(ctx, client, verb, was.Name, func(v api.Volume) (bool, error) {
		now = v
		isStillStalled := wasStalled && isSettled(v) && v.Machine == was.Machine
		isStillHeld := isHeld(was) && isHeld(v)
		switch {
		case isSettled(v) && !isStillStalled && !isStillHeld:
			return true, nil
		case time.Now().Before(end):
			return false, nil
		case v.Replication.OnGrant, isStillStalled:
			return false, cli.Failure(api.ExitFailed, "%s: %s still serves %s; see clusterctl volume problems", verb, v.Called(), v.Name)
		case isHeld(v):
			return false, cli.Failure(api.ExitFailed, "%s: %s has not released %s yet; see clusterctl volume problems", verb, v.Called(), v.Name)
		}
		return false, cli.Failure(api.ExitFailed, "%s: %s still has no primary: %s", verb, v.Name, v.Replication.Waits)
	})
	switch {
	case api.ExitCode(err) == api.ExitUnknown, errors.Is(err, errNotReplicated): // no copy was left, so its record has gone
		p.Report.Changed(cli.Change{Kind: "volume", Name: was.Name, Action: "abandon"})
		fmt.Fprintf(p.Stdout, "Volume %s is given up, and its units get a new one\n", was.Name)
	case err != nil:
		return err
	case isHeld(was):
		p.Report.Changed(cli.Change{Kind: "volume", Name: was.Name, Action: "start-empty", Machine: now.Called()})
		fmt.Fprintf(p.Stdout, "Volume %s starts without its backup on %s\n", was.Name, now.Called())
		p.Note("clusterctl: note: %s gets no backups until you let it supersede the earlier ones; once it has data, clusterctl status names the command", was.Name)
	default:
		p.Report.Changed(cli.Change{Kind: "volume", Name: was.Name, Action: "promote", Machine: now.Called()})
		fmt.Fprintf(p.Stdout, "Volume %s is held by %s\n", was.Name, now.Called())
	}
	return nil
}

// handOver moves replicated volumes.
func (m *volumeMove) handOver(ctx context.Context, all []api.Volume) error {
	const verb = "volume move"
	if m.request.Keep || m.request.From != "" || m.request.DropAttributes {
		return cli.UsageError("%s: --keep, --from and --drop-attributes are not for replicated volumes; leave them out", verb)
	}
	var moving []api.Volume
	for _, name := range m.names {
		v, err := findVolume(all, verb, name, "", "")
		switch {
		case err != nil:
			return err
		case !isReplicated(v):
			return cli.UsageError("%s: %s is a plain directory, and another volume is replicated; move them one after the other", verb, name)
		case v.Machine == m.to.ID && v.Replication.MovingTo == "" && v.Replication.Waits == "":
		case !slices.ContainsFunc(moving, func(other api.Volume) bool { return other.Replication.Dataset == v.Replication.Dataset }):
			moving = append(moving, v)
		}
	}
	if len(moving) == 0 {
		return cli.Failure(api.ExitFailed, "%s: %s is there already", verb, m.names[0])
	}
	whatif.NoteMovedPrimaries(ctx, m.p, m.client, moving, m.to.ID)
	if !m.dryRun {
		return m.watchHandOver(ctx, moving)
	}
	for _, v := range moving {
		reportPart(m.p, "move", volumecalls.Part{Volumes: v.Replication.Volumes, Machine: v.Called()},
			output.MachineName(m.to))
		fmt.Fprintf(m.p.Stdout, "Would move volume %s from %s to %s\n", strings.Join(v.Replication.Volumes, ", "), v.Called(), m.to.Called())
	}
	return nil
}

// watchHandOver waits for the units only after all datasets have moved: a unit may need several.
func (m *volumeMove) watchHandOver(ctx context.Context, moving []api.Volume) error {
	w := watcher{p: m.p, client: m.client, verb: "volume move", wait: m.wait, report: func(part volumecalls.Part) {
		reportPart(m.p, "move", part, output.MachineName(m.to))
		fmt.Fprintf(m.p.Stdout, "Volume %s moved to %s\n", strings.Join(part.Volumes, ", "), m.to.Called())
	}}
	var running []unit.Name
	for _, v := range moving {
		for _, name := range v.Units {
			u, err := m.client.Unit(ctx, name)
			if err != nil && api.ExitCode(err) != api.ExitUnknown { // the move would end without waiting for it
				return fmt.Errorf("%s: %w", w.verb, err)
			}
			runs := u.Target == api.TargetLaunched && u.On(v.Machine) != nil && !u.Finished
			if runs && !slices.Contains(running, name) {
				running = append(running, name)
			}
		}
	}
	if err := w.handOver(ctx, moving, m.request.VolumeMove); err != nil {
		return err
	}
	return m.awaitUnits(ctx, moving[0].Name, running)
}

// handOver moves replicated volumes in one operation. For a volume that is on the target already, it
// calls off the move to another machine.
func (w *watcher) handOver(ctx context.Context, moving []api.Volume, move api.VolumeMove) error {
	request := volumecalls.OperationRequest{Move: &move}
	for _, v := range moving {
		if string(v.Machine) != move.Machine {
			request.Volumes = append(request.Volumes, v.Name)
			continue
		}
		stay := api.VolumeHandOver{Machine: move.Machine}
		if err := api.HandOverVolumeCall.At(v.Name).Send(ctx, w.client, stay); err != nil {
			return fmt.Errorf("%s: %w", w.verb, err)
		}
		w.report(volumecalls.Part{Volumes: v.Replication.Volumes})
	}
	if len(request.Volumes) == 0 {
		return nil
	}
	return w.run(ctx, request)
}

// awaitUnits waits until the units of a replicated volume have followed it.
func (m *volumeMove) awaitUnits(ctx context.Context, volume string, names []unit.Name) error {
	end, to := time.Now().Add(m.wait.Timeout), output.MachineName(m.to)
	for _, name := range names {
		err := awaitVolume(ctx, m.client, "volume move", volume, func(v api.Volume) (bool, error) {
			if v.Machine != m.to.ID { // as after a failover; the unit will never start there
				return false, cli.Failure(api.ExitFailed, "volume move: %s has left %s again, and is on %s; see clusterctl events", volume, to, v.Called())
			}
			u, err := m.client.Unit(ctx, name)
			if err != nil {
				return false, fmt.Errorf("volume move: %w", err)
			}
			switch s := u.On(m.to.ID); {
			case s != nil && s.Active == "failed":
				return false, cli.Failure(api.ExitFailed, "volume move: %s has failed on %s; see clusterctl status %[1]s", name, to)
			case s != nil && s.Done == s.Generation && s.Reason == "" && s.Active != "activating":
				return true, nil
			case time.Now().After(end):
				return false, cli.Failure(api.ExitTimeout, "volume move: %s has not started on %s; see clusterctl status %[1]s", name, to)
			}
			return false, nil
		})
		if err != nil {
			return err
		}
		m.p.Report.Changed(cli.Change{Kind: "unit", Name: string(name), Action: "move", Machine: to})
		fmt.Fprintf(m.p.Stdout, "Unit %s launched on %s\n", name, to)
	}
	return nil
}
