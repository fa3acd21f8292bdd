package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/setcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// NewRollback builds the command rollback, whose flag --data restores volumes.
func NewRollback(p *cli.Program) *cobra.Command { return unitcmd.NewRollback(p, rollBackData) }

// dataRollback is the restores of rollback --data, one for each dataset.
type dataRollback struct {
	setcmd.DataRollback
	restores []*volumeRestore
	stop     []unit.Name
}

// rollBackData stops the volumes' units, restores the volumes, and only then begins the release, so
// that no unit runs with the data of another release.
func rollBackData(ctx context.Context, r setcmd.DataRollback) error {
	m := dataRollback{DataRollback: r}
	if err := m.plan(ctx); err != nil {
		return err
	}
	if m.DryRun {
		return cli.ExitStatus(api.ExitChanges)
	}
	names := strings.Join(output.Map(m.restores, (*volumeRestore).names), ", ")
	if !m.Yes {
		if err := m.Confirm(ctx, "rollback", "Undo all writes to "+names+" since then? The present state is kept as a snapshot."); err != nil {
			return err
		}
	}
	first := m.restores[0]
	start := func(units []unit.Name) error {
		return first.change(context.WithoutCancel(ctx), "start", api.TargetLaunched, units)
	}
	err := first.change(ctx, "stop", api.TargetLoaded, m.stop)
	if err != nil {
		return errors.Join(err, start(m.stop))
	}
	for _, restore := range m.restores {
		if err := restore.restore(ctx); err != nil {
			return m.unfinished(err)
		}
	}
	if m.Release == nil {
		return start(m.stop)
	}
	if err := m.Release(ctx); err != nil {
		return m.unfinished(err)
	}
	// The release has started or removed the set's own units.
	return start(slices.DeleteFunc(m.stop, func(name unit.Name) bool { return slices.Contains(m.Units, name) }))
}

// unfinished is for a failure after which the data may not fit the units, so they are not started.
func (m *dataRollback) unfinished(err error) error {
	if len(m.stop) > 0 {
		m.Note("clusterctl: warning: the rollback is unfinished, and has stopped %s; repeat it: clusterctl rollback --set %s %d --data; or start the units as they are", phrase.Join(m.stop, " "), m.Set, m.To)
	}
	return err
}

// plan finds the snapshots, has the cluster check the restores, and prints them.
func (m *dataRollback) plan(ctx context.Context) error {
	all, err := currentVolumes(ctx, m.Client, "rollback", nil)
	if err != nil {
		return err
	}
	byDataset := map[string]*volumeRestore{}
	for _, v := range all {
		if !slices.ContainsFunc(v.Units, func(name unit.Name) bool { return slices.Contains(m.Units, name) }) {
			continue
		}
		s, found, err := m.snapshotOf(ctx, v)
		if err != nil {
			return err
		} else if !found {
			m.Note("clusterctl: warning: volume %s stays as it is: it has no snapshot from the end of release %d", v.Name, m.To)
			continue
		}
		fmt.Fprintf(m.Stdout, "Volume %s: back to %s\n", v.Name, output.LocalTime(s.Taken, time.DateTime))
		restore := byDataset[v.Replication.Dataset]
		if restore == nil {
			restore = &volumeRestore{p: m.Program, client: m.Client, wait: m.Wait, request: api.VolumeRestore{Snapshot: s.Name, Stop: true}}
			byDataset[v.Replication.Dataset], m.restores = restore, append(m.restores, restore)
		}
		restore.request.Volumes = append(restore.request.Volumes, v.Name)
	}
	if len(m.restores) == 0 {
		return cli.Failure(api.ExitFailed, "rollback --set %s: no volume has a snapshot from the end of release %d; leave --data out, and see clusterctl help snapshots", m.Set, m.To)
	}
	for _, restore := range m.restores {
		plan, err := api.PlanVolumeRestoreCall.At(restore.request.Volumes[0]).Do(ctx, m.Client, restore.request)
		if err != nil {
			return fmt.Errorf("rollback: %w", err)
		}
		m.stop = append(m.stop, plan.Stop...)
	}
	slices.Sort(m.stop)
	m.stop = slices.Compact(m.stop)
	return nil
}

// snapshotOf returns the snapshot of a volume that was taken before the next release.
func (m *dataRollback) snapshotOf(ctx context.Context, v api.Volume) (s api.VolumeSnapshot, found bool, err error) {
	if !isReplicated(v) || m.Next == "" {
		return s, false, nil
	}
	list, err := api.VolumeSnapshotsCall.At(v.Name).Do(ctx, m.Client, api.None{})
	if err != nil {
		return s, false, fmt.Errorf("rollback: %w", err)
	}
	if i := slices.IndexFunc(list.Snapshots, func(s api.VolumeSnapshot) bool { return s.Release == m.Next }); i >= 0 {
		return list.Snapshots[i], true, nil
	}
	if len(list.Missing) > 0 {
		err = cli.Failure(api.ExitFailed, "rollback: no machine that answers has the snapshot of volume %s: %s; try again once it is back", v.Name, strings.Join(list.Missing, "; "))
	}
	return s, false, err
}
