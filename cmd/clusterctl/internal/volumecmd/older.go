package volumecmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/setcmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
	"github.com/clusterd/clusterd/unit"
)

// withoutOperation makes the single calls. Older release: its control machines know no operations,
// so the client stops and starts the units.
func (w *watcher) withoutOperation(ctx context.Context, r volumeop.Request) error {
	all, err := currentVolumes(ctx, w.client, w.verb, nil)
	if err != nil {
		return err
	}
	switch {
	case r.Move != nil && anyReplicated(all, r.Volumes):
		err = w.handOverDirectly(ctx, r)
	case r.Move != nil:
		err = w.moveDirectly(ctx, all, r)
	case r.Import != nil:
		err = w.importDirectly(ctx, r)
	case r.Backup != nil:
		err = w.restoreBackupDirectly(ctx, r)
	default:
		err = w.restoreDirectly(ctx, r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", w.verb, err)
	}
	return nil
}

func (w *watcher) handOverDirectly(ctx context.Context, r volumeop.Request) error {
	for _, name := range r.Volumes {
		if err := api.HandOverVolumeCall.At(name).Send(ctx, w.client, api.VolumeHandOver{Machine: r.Move.Machine}); err != nil {
			return err
		}
	}
	for _, name := range r.Volumes {
		err := awaitVolume(ctx, w.client, w.verb, name, func(v api.Volume) (bool, error) {
			arrived := string(v.Machine) == r.Move.Machine
			if arrived {
				w.report(volumeop.Part{Volumes: v.Replication.Volumes})
			} else if string(v.Replication.MovingTo) != r.Move.Machine {
				return false, cli.Failure(api.ExitUnplaced, "%s stays on %s: %s", name, v.Called(), cmp.Or(v.Replication.Declined, "the move was called off"))
			}
			return arrived, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) moveDirectly(ctx context.Context, all []api.Volume, r volumeop.Request) error {
	plan, err := w.client.PlanVolumeMove(ctx, r.Volumes[0], api.VolumePlanRequest{VolumeMove: *r.Move, With: r.Volumes[1:], Stop: r.Stop})
	if cli.IsUnknownCall(err) && len(r.Volumes) == 1 {
		plan.Volumes, plan.Notes = make([]api.Volume, 1), []string{"the control machine has an older clusterd, which checks neither free space nor placement before a move, and names no units for --stop; stop them first, or upgrade it"}
		plan.Volumes[0], err = findVolume(all, w.verb, r.Volumes[0], r.Move.From, r.Move.Machine)
	}
	if err != nil {
		return err
	}
	w.now.Notes = plan.Notes
	w.note(false)
	var steps []func() error
	for _, v := range plan.Volumes {
		steps = append(steps, func() error {
			part := volumeop.Part{Volumes: []string{v.Name}, Machine: v.Called()}
			err := w.client.MoveVolume(ctx, v.Name, *r.Move, func(now api.VolumeProgress) { part.Bytes = now.Bytes })
			if err == nil {
				w.report(part)
			}
			return err
		})
	}
	steps = append(steps, func() error { return w.moveFresh(ctx, plan, registry.MachineID(r.Move.Machine)) })
	return w.whileStopped(ctx, plan.Stop, plan.Stop, steps...)
}

func (w *watcher) importDirectly(ctx context.Context, r volumeop.Request) error {
	plan, err := api.PlanVolumeImportCall.At(r.Volumes[0]).Do(ctx, w.client, *r.Import)
	if err != nil {
		return err
	}
	return w.whileStopped(ctx, plan.Stop, plan.Stop, func() error {
		err := api.SendArchive(ctx, w.client, api.ImportVolumeCall.At(r.Volumes[0]), *r.Import, w.archive)
		if err == nil {
			w.report(volumeop.Part{Volumes: r.Volumes, Machine: plan.Volumes[0].Called()})
		}
		return err
	})
}

func (w *watcher) restoreBackupDirectly(ctx context.Context, r volumeop.Request) error {
	if r.Stop || len(r.Volumes) > 1 {
		return api.OlderClusterd.Errorf("the control machine has an older clusterd, with which --from-backup takes one volume, and no --stop; upgrade the control machines, or stop the units and restore each volume")
	}
	for r.Backup.Attempt = rand.Text(); ; {
		from, err := api.RestoreBackupCall.At(r.Volumes[0]).Do(ctx, w.client, *r.Backup)
		if err != nil {
			return err
		} else if !from.UnderWay {
			w.report(volumeop.Part{Volumes: r.Volumes, Backups: []volumeop.Backup{{Volume: r.Volumes[0], Of: r.Volumes[0], ID: from.ID, Time: from.Time}}})
			return nil
		}
	}
}

// restoreDirectly restores from snapshots, and then makes the release of a rollback.
func (w *watcher) restoreDirectly(ctx context.Context, r volumeop.Request) error {
	var stop []unit.Name
	var steps []func() error
	for _, in := range r.Restores {
		plan, err := api.PlanVolumeRestoreCall.At(in.Volumes[0]).Do(ctx, w.client, in)
		if err != nil {
			return err
		}
		stop, steps = append(stop, plan.Stop...), append(steps, func() error { return w.restoreSnapshot(ctx, in) })
	}
	stop = slices.Compact(slices.Sorted(slices.Values(stop)))
	if r.BackTo == 0 {
		return w.whileStopped(ctx, stop, stop, steps...)
	}
	steps = append(steps, func() error {
		released, err := setcmd.Begin(ctx, w.client, r.Set, api.ReleaseRequest{BackTo: r.BackTo, Why: r.Why})
		if err == nil {
			err = w.release(ctx, released)
		}
		if err != nil {
			return fmt.Errorf("%w; clusterctl rollback --set %s %d --data has restored the volumes", err, r.Set, r.BackTo)
		}
		return nil
	})
	others := slices.DeleteFunc(slices.Clone(stop), func(name unit.Name) bool { return slices.Contains(w.setUnits, name) })
	return w.whileStopped(ctx, stop, others, steps...)
}

func (w *watcher) restoreSnapshot(ctx context.Context, in api.VolumeRestore) error {
	for in.ID = rand.Text(); ; {
		state, err := api.RestoreVolumeCall.At(in.Volumes[0]).Do(ctx, w.client, in)
		if err != nil {
			return err
		} else if state.Done {
			w.report(volumeop.Part{Volumes: in.Volumes, Source: in.Snapshot, Kept: state.Kept})
			return nil
		}
	}
}
