package replica

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
)

// HistoryRoutes are the calls about snapshots. replicator is as in Routes.
func HistoryRoutes(e *control.Env, remote *control.Remote, replicator *api.Client) []handler.Route {
	h := handlers{Env: e, Remote: remote}
	return []handler.Route{
		handler.JSON(rpc.Of(api.VolumeSnapshotsCall), ofVolume(h, h.listSnapshots)),
		handler.JSON(rpc.Of(api.SnapshotVolumeCall), ofVolume(h, h.takeSnapshot)),
		handler.JSON(rpc.Of(api.DeleteVolumeSnapshotCall), ofVolume(h, h.deleteSnapshot)),
		handler.JSON(rpc.Of(api.PlanVolumeRestoreCall), ofVolume(h, h.planRestore)),
		handler.Stream(rpc.Of(api.ExportVolumeSnapshotCall), h.exportSnapshot),
		handler.JSON(rpc.Of(api.ScrubVolumeCall), ofVolume(h, h.scrub)),
		Relay(replicator, calls.LocalScrubCall),
		Relay(replicator, calls.LocalDeleteKeptCall),
		handler.JSON(rpc.Of(api.VolumeSizesCall), ofVolume(h, h.sizes)),
		Relay(replicator, calls.LocalSizesCall),
		Relay(replicator, calls.LocalSnapshotsCall),
		Relay(replicator, calls.LocalTakeSnapshotCall),
		Relay(replicator, calls.LocalDeleteSnapshotCall),
		Relay(replicator, calls.LocalRestoreCall),
		Relay(replicator, volumecalls.LocalRevertCall),
		Relay(replicator, volumecalls.LocalDownloadCall),
		Relay(replicator, volumecalls.LocalSwapCall),
	}
}

// ofVolume hands the dataset of the {volume} in a call's path to a handler.
func ofVolume[In, Out any](h handlers, handle func(*handler.Request, *status.Snapshot, status.Dataset, In) (*Out, error)) func(*handler.Request, In) (*Out, error) {
	return func(r *handler.Request, in In) (*Out, error) {
		p, err := h.Fresh(r.Context())
		if err != nil {
			return nil, err
		}
		d, err := Find(p, r.PathValue("volume"))
		if err != nil {
			return nil, err
		}
		return handle(r, p, d, in)
	}
}

// askMachine is AskPrimary for any machine of a dataset.
func askMachine[In, Out any](ctx context.Context, remote *control.Remote, p *status.Snapshot, d status.Dataset, m registry.MachineID, call rpc.Call[In, Out], in In) (out Out, err error) {
	if info := p.Machine(m); !info.Reachable() {
		return out, api.Conflict("machine %s is %s", p.Called(m), info.State)
	}
	client, err := remote.Peer(p, m)
	if err == nil {
		out, err = rpc.Do(ctx, client, rpc.At(call, d.Name), in)
	}
	return out, control.MachineError(p, m, err)
}

// findSnapshot returns the snapshot of a name, if it has all the volumes.
func (h handlers) findSnapshot(ctx context.Context, p *status.Snapshot, d status.Dataset, name string, volumes ...string) (api.VolumeSnapshot, error) {
	list := h.snapshotsOf(ctx, p, d, volumes...)
	all := slices.Concat(list.Snapshots, list.Kept)
	if i := slices.IndexFunc(all, func(s api.VolumeSnapshot) bool { return s.Name == name }); i >= 0 {
		return all[i], nil
	}
	if len(list.Missing) > 0 {
		return api.VolumeSnapshot{}, api.Conflict("no machine that answers has a snapshot %s: %s", name, strings.Join(list.Missing, "; "))
	}
	return api.VolumeSnapshot{}, api.NotFound("there is no snapshot %s of %s; see clusterctl volume snapshots %s", name, strings.Join(volumes, " and "), volumes[len(volumes)-1])
}

func (h handlers) listSnapshots(r *handler.Request, p *status.Snapshot, d status.Dataset, _ api.None) (*api.VolumeSnapshots, error) {
	return h.snapshotsOf(r.Context(), p, d, r.PathValue("volume")), nil
}

func (h handlers) takeSnapshot(r *handler.Request, p *status.Snapshot, d status.Dataset, _ api.None) (*api.VolumeSnapshot, error) {
	r.Audit.Add("volume", r.PathValue("volume"))
	s, err := AskPrimary(r.Context(), h.Remote, p, d, calls.LocalTakeSnapshotCall, api.SnapshotRequest{})
	if err != nil {
		return nil, err
	}
	return &api.VolumeSnapshot{Name: s.String(), Snapshot: *s, MachineName: machineName(p, registry.MachineID(d.Primary))}, nil
}

func (h handlers) deleteSnapshot(r *handler.Request, p *status.Snapshot, d status.Dataset, _ api.None) (*api.VolumeSnapshot, error) {
	r.Audit.Add("volume", r.PathValue("volume"), "snapshot", r.PathValue("snapshot"))
	s, err := h.findSnapshot(r.Context(), p, d, r.PathValue("snapshot"), r.PathValue("volume"))
	if err != nil {
		return nil, err
	}
	for _, c := range s.Copies {
		err = errors.Join(err, h.deleteCopy(r.Context(), p, d, c.Machine, s))
	}
	return &s, err
}

// deleteCopy succeeds if the snapshot is gone already: a standby follows its primary's deletions.
func (h handlers) deleteCopy(ctx context.Context, p *status.Snapshot, d status.Dataset, m registry.MachineID, s api.VolumeSnapshot) (err error) {
	if s.Kind == history.Kept {
		_, err = askMachine(ctx, h.Remote, p, d, m, calls.LocalDeleteKeptCall, calls.SnapshotName{Name: s.Name})
	} else {
		_, err = askMachine(ctx, h.Remote, p, d, m, calls.LocalDeleteSnapshotCall, s.Snapshot)
	}
	return err
}

// volumesToRestore checks that a request's volumes are all of the dataset.
func volumesToRestore(volume string, p *status.Snapshot, d status.Dataset, in api.VolumeRestore) (volumes []api.Volume, err error) {
	if !slices.Contains(in.Volumes, volume) {
		return nil, api.BadRequest("the volumes to restore must include %s", volume)
	}
	for _, name := range in.Volumes {
		if other, err := Find(p, name); err != nil {
			return nil, err
		} else if other.Name != d.Name {
			return nil, api.BadRequest("%s and %s have separate snapshots; restore them one after the other", volume, name)
		}
		volumes = append(volumes, volumestatus.VolumesOf(p).List(name)...)
	}
	return volumes, operation.CheckVolumeFree(p, volume, "")
}

// CheckRestore returns the volumes of a restore, if their primary has the snapshot.
func CheckRestore(ctx context.Context, remote *control.Remote, p *status.Snapshot, volume string, in api.VolumeRestore) ([]api.Volume, error) {
	h := handlers{Remote: remote}
	d, err := Find(p, volume)
	if err != nil {
		return nil, err
	}
	volumes, err := volumesToRestore(volume, p, d, in)
	if err != nil {
		return nil, err
	}
	primary := registry.MachineID(d.Primary)
	switch s, err := h.findSnapshot(ctx, p, d, in.Snapshot, in.Volumes...); {
	case err != nil:
		return nil, err
	case s.Kind == history.Kept:
		return nil, api.BadRequest("%s has writes of a former primary, and can't be restored; export it, and import what you need: clusterctl volume export %s FILE --snapshot %[1]s", s.Name, in.Volumes[0])
	case s.Machine != primary:
		return nil, api.Conflict("snapshot %s is on %s, and %s holds the volume; move it there first: clusterctl volume move %s %[2]s", s.Name, p.Called(s.Machine), p.Called(primary), in.Volumes[0])
	}
	return volumes, nil
}

func (h handlers) planRestore(r *handler.Request, p *status.Snapshot, d status.Dataset, in api.VolumeRestore) (*api.VolumePlan, error) {
	volumes, err := CheckRestore(r.Context(), h.Remote, p, r.PathValue("volume"), in)
	if err != nil {
		return nil, err
	}
	units, err := volumemove.PlanUnits(p, volumes, registry.MachineID(d.Primary), in.Stop) // as for a move to where they are
	if err != nil {
		return nil, err
	}
	return &api.VolumePlan{Volumes: volumes, Stop: units.Plan.Stop}, nil
}
