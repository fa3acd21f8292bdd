package volumecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit"
)

// NewRollback builds the command rollback, whose flag --data restores volumes.
func NewRollback(p *cli.Program) *cobra.Command {
	var leaveOut []string
	cmd := unitcmd.NewRollback(p, func(ctx context.Context, r appcmd.DataRollback) error {
		return rollBackData(ctx, dataRollback{DataRollback: r, leaveOut: leaveOut})
	})
	cmd.Flags().StringSliceVar(&leaveOut, "leave-out", nil, "with --data: the `volumes` without a snapshot, which keep their present data")
	return cmd
}

// dataRollback is the restores of rollback --data, one for each snapshot.
type dataRollback struct {
	appcmd.DataRollback
	leaveOut []string
	restores []api.VolumeRestore
	notes    []string // about the snapshots that the plan has chosen
}

// rollBackData has the cluster stop the volumes' units, restore the volumes, and only then begin the
// release, so that no unit runs with the data of another release.
func rollBackData(ctx context.Context, m dataRollback) error {
	if err := m.plan(ctx); err != nil {
		return err
	}
	if m.DryRun {
		for _, restore := range m.restores {
			reportPart(m.Program, "restore", volumecalls.Part{Volumes: restore.Volumes, Source: restore.Snapshot}, "")
		}
		return cli.ExitStatus(api.ExitChanges)
	}
	names := strings.Join(output.Map(m.restores, func(r api.VolumeRestore) string { return strings.Join(r.Volumes, ", ") }), ", ")
	if !m.Yes {
		if err := m.Confirm(ctx, "rollback", "Undo all writes to "+names+" since then? The present state is kept as a snapshot."); err != nil {
			return err
		}
	}
	request := volumecalls.OperationRequest{Stop: true, Timeout: defaultTimeout, Restores: m.restores, Set: m.Set,
		Why: m.Why}
	if m.Release != nil {
		request.BackTo = m.To
	}
	w := watcher{p: m.Program, client: m.Client, verb: "rollback", wait: m.Wait, release: m.Release,
		report: func(part volumecalls.Part) { printRestored(m.Program, part) }}
	return w.run(ctx, request)
}

// plan finds the snapshots, has the cluster check the restores, and prints them.
func (m *dataRollback) plan(ctx context.Context) error {
	all, err := currentVolumes(ctx, m.Client, "rollback", nil)
	if err != nil {
		return err
	}
	var snapshots, lacking []string
	for _, v := range all {
		// A primary knows only the units that have run there. Without any, the release's snapshot tells.
		isOwn := slices.ContainsFunc(v.Units, func(name unit.Name) bool { return slices.Contains(m.Units, name) })
		if !isOwn && len(v.Units) > 0 {
			continue
		}
		if why := v.WhyForeign(m.Set); why != "" {
			if isOwn {
				m.Note("clusterctl: note: volume %s stays as it is: %s", v.Name, why)
			}
			continue
		}
		s, found, err := m.snapshotOf(ctx, v)
		switch {
		case err != nil && isOwn:
			return err
		case err != nil:
			m.Note("clusterctl: warning: the unused volume %s stays as it is: its snapshots are not known; see clusterctl volume snapshots %[1]s", v.Name)
		case !found && isOwn:
			lacking = append(lacking, v.Name)
		}
		if !found {
			continue
		}
		fmt.Fprintf(m.Stdout, "Volume %s: back to %s\n", v.Name, output.LocalTime(s.Taken, time.DateTime))
		key := v.Replication.Dataset + "/" + s.Name // datasets that were merged since have a snapshot each
		if !slices.Contains(snapshots, key) {
			snapshots, m.restores = append(snapshots, key), append(m.restores, api.VolumeRestore{Snapshot: s.Name, Stop: true})
		}
		restore := &m.restores[slices.Index(snapshots, key)]
		restore.Volumes = append(restore.Volumes, v.Name)
	}
	for _, note := range m.notes {
		m.Note("clusterctl: note: %s", note)
	}
	if len(m.restores) == 0 {
		return cli.Failure(api.ExitFailed, "rollback --set %s: no volume has a snapshot from the end of release %d; leave --data out, and see clusterctl help snapshots", m.Set, m.To)
	}
	if slices.ContainsFunc(lacking, func(name string) bool { return !slices.Contains(m.leaveOut, name) }) {
		const format = "rollback --set %s: %s would keep the present data, for lack of a snapshot from the end of release %d; to accept that, add%s"
		return api.Refused(format, m.Set, strings.Join(lacking, ", "), m.To, leaveOutFlag(lacking))
	}
	for _, restore := range m.restores {
		if _, err := api.PlanVolumeRestoreCall.At(restore.Volumes[0]).Do(ctx, m.Client, restore); err != nil {
			return fmt.Errorf("rollback: %w", err)
		}
	}
	return nil
}

// snapshotOf returns the snapshot of a volume from the end of the release to go back to.
func (m *dataRollback) snapshotOf(ctx context.Context, v api.Volume) (s api.VolumeSnapshot, found bool, err error) {
	if !isReplicated(v) || m.Next == "" {
		return s, false, nil
	}
	list, err := api.VolumeSnapshotsCall.At(v.Name).Do(ctx, m.Client, api.None{})
	if err != nil {
		return s, false, fmt.Errorf("rollback: %w", err)
	}
	if s, note := m.choose(v.Name, list); s.Name != "" {
		m.notes = append(m.notes, note)
		return s, true, nil
	}
	if len(list.Missing) > 0 {
		err = cli.Failure(api.ExitFailed, "rollback: no machine that answers has the snapshot of volume %s: %s; try again once it is back", v.Name, strings.Join(list.Missing, "; "))
	}
	return s, false, err
}

// choose prefers the last snapshot that followed a clean stop before any job or new version had run.
// Otherwise it takes the one before the next release. The note says what the choice means.
func (m *dataRollback) choose(volume string, list api.VolumeSnapshots) (chosen api.VolumeSnapshot, note string) {
	first := func(fits func(api.VolumeSnapshot) bool) api.VolumeSnapshot {
		if i := slices.IndexFunc(list.Snapshots, fits); i >= 0 {
			return list.Snapshots[i]
		}
		return api.VolumeSnapshot{}
	}
	for _, name := range m.StoppedFirst {
		label := history.StopLabel(m.Next, string(name))
		if s := first(func(s api.VolumeSnapshot) bool { return s.Release == label }); s.Name > chosen.Name {
			chosen = s
			note = fmt.Sprintf("volume %s gets its state after the clean stop of %s", volume, name)
		}
	}
	if chosen.Name != "" {
		return chosen, note
	}
	note = fmt.Sprintf("volume %s gets its state before the next release began, without what a running program had not saved yet", volume)
	if late := first(func(s api.VolumeSnapshot) bool { return s.StopOf() == m.Next }); late.Name != "" {
		note += fmt.Sprintf("; a job or new version may have written to the snapshot after the stop; to take that one afterwards: clusterctl volume restore %s --at %s --stop", volume, late.Name)
	} else if len(list.Missing) > 0 && len(m.StoppedFirst) > 0 {
		note += "; a machine that does not answer may have a later snapshot: " + strings.Join(list.Missing, "; ")
	}
	return first(func(s api.VolumeSnapshot) bool { return s.Release == m.Next }), note
}
