package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
)

// listWait is how long machines get to list their snapshots.
const listWait = 10 * time.Second

// HistoryRoutes are the calls about snapshots. keeper is as in Routes.
func HistoryRoutes(e *handler.Env, remote *handler.Remote, keeper *api.Client) []handler.Route {
	h := handlers{Env: e, Remote: remote}
	return []handler.Route{
		handler.JSON(api.VolumeSnapshotsCall, ofVolume(h, h.listSnapshots)),
		handler.JSON(api.SnapshotVolumeCall, ofVolume(h, h.takeSnapshot)),
		handler.JSON(api.DeleteVolumeSnapshotCall, ofVolume(h, h.deleteSnapshot)),
		handler.JSON(api.PlanVolumeRestoreCall, ofVolume(h, h.planRestore)),
		handler.JSON(api.RestoreVolumeCall, ofVolume(h, h.restore)),
		Relay(keeper, calls.LocalSnapshotsCall),
		Relay(keeper, calls.LocalTakeSnapshotCall),
		Relay(keeper, calls.LocalDeleteSnapshotCall),
		Relay(keeper, calls.LocalRestoreCall),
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

// askMachine is AskHolder for any machine of a dataset.
func askMachine[In, Out any](ctx context.Context, remote *handler.Remote, p *status.Snapshot, d status.Dataset, m registry.MachineID, call api.Call[In, Out], in In) (out Out, err error) {
	if info := p.Machine(m); !info.Reachable() {
		return out, api.Conflict("machine %s is %s", p.Called(m), info.State)
	}
	client, err := remote.Peer(p, m)
	if err == nil {
		out, err = call.At(d.Name).Do(ctx, client, in)
	}
	return out, handler.MachineError(p, m, err)
}

func describeSnapshot(p *status.Snapshot, m registry.MachineID, s history.Snapshot) *api.VolumeSnapshot {
	return &api.VolumeSnapshot{Name: s.String(), Snapshot: s, MachineName: api.MachineName{Machine: m, Hostname: p.Machine(m).Record.GetHostname()}}
}

// snapshotsOf asks all machines of a dataset for the snapshots that have all the volumes.
func (h handlers) snapshotsOf(ctx context.Context, p *status.Snapshot, d status.Dataset, volumes ...string) *api.VolumeSnapshots {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	machines := d.Machines()
	answers, errs := make([]api.DatasetSnapshots, len(machines)), make([]error, len(machines))
	var asking sync.WaitGroup
	for i, id := range machines {
		asking.Go(func() {
			answers[i], errs[i] = askMachine(ctx, h.Remote, p, d, registry.MachineID(id), calls.LocalSnapshotsCall, api.None{})
		})
	}
	asking.Wait()
	list := &api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{}}
	for i, answer := range answers {
		m := registry.MachineID(machines[i])
		if errs[i] != nil {
			list.Missing = append(list.Missing, errs[i].Error())
		}
		if answer.Problem != "" {
			list.Problems = append(list.Problems, fmt.Sprintf("machine %s: %s", p.Called(m), answer.Problem))
		}
		for _, s := range answer.ByVolume[volumes[0]] {
			same := func(other history.Snapshot) bool { return other.String() == s.String() }
			if !slices.ContainsFunc(volumes, func(volume string) bool { return !slices.ContainsFunc(answer.ByVolume[volume], same) }) {
				list.Snapshots = append(list.Snapshots, *describeSnapshot(p, m, s))
			}
		}
	}
	slices.SortStableFunc(list.Snapshots, func(a, b api.VolumeSnapshot) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// findSnapshot returns the snapshot of a name, if it has all the volumes.
func (h handlers) findSnapshot(ctx context.Context, p *status.Snapshot, d status.Dataset, name string, volumes ...string) (api.VolumeSnapshot, error) {
	list := h.snapshotsOf(ctx, p, d, volumes...)
	if i := slices.IndexFunc(list.Snapshots, func(s api.VolumeSnapshot) bool { return s.Name == name }); i >= 0 {
		return list.Snapshots[i], nil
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
	s, err := AskHolder(r.Context(), h.Remote, p, d, calls.LocalTakeSnapshotCall, api.SnapshotRequest{})
	if err != nil {
		return nil, err
	}
	return describeSnapshot(p, registry.MachineID(d.Holder), *s), nil
}

func (h handlers) deleteSnapshot(r *handler.Request, p *status.Snapshot, d status.Dataset, _ api.None) (*api.VolumeSnapshot, error) {
	r.Audit.Add("volume", r.PathValue("volume"), "snapshot", r.PathValue("snapshot"))
	s, err := h.findSnapshot(r.Context(), p, d, r.PathValue("snapshot"), r.PathValue("volume"))
	if err == nil {
		_, err = askMachine(r.Context(), h.Remote, p, d, s.Machine, calls.LocalDeleteSnapshotCall, s.Snapshot)
	}
	return &s, err
}

// volumesToRestore checks that a request's volumes are all of the dataset.
func volumesToRestore(r *handler.Request, p *status.Snapshot, d status.Dataset, in api.VolumeRestore) (volumes []api.Volume, err error) {
	if !slices.Contains(in.Volumes, r.PathValue("volume")) {
		return nil, api.BadRequest("the volumes to restore must include %s", r.PathValue("volume"))
	}
	for _, name := range in.Volumes {
		if other, err := Find(p, name); err != nil {
			return nil, err
		} else if other.Name != d.Name {
			return nil, api.BadRequest("%s and %s have separate snapshots; restore them one after the other", r.PathValue("volume"), name)
		}
		volumes = append(volumes, p.Volumes(name)...)
	}
	return volumes, nil
}

func (h handlers) planRestore(r *handler.Request, p *status.Snapshot, d status.Dataset, in api.VolumeRestore) (*api.VolumePlan, error) {
	volumes, err := volumesToRestore(r, p, d, in)
	if err != nil {
		return nil, err
	}
	holder := registry.MachineID(d.Holder)
	switch s, err := h.findSnapshot(r.Context(), p, d, in.Snapshot, in.Volumes...); {
	case err != nil:
		return nil, err
	case s.Machine != holder:
		return nil, api.Conflict("snapshot %s is on %s, and %s holds the volume; move it there first: clusterctl volume move %s %[2]s", s.Name, p.Called(s.Machine), p.Called(holder), in.Volumes[0])
	}
	units, err := volumemove.PlanUnits(p, volumes, holder, in.Stop) // as for a move to where they are
	if err != nil {
		return nil, err
	}
	return &api.VolumePlan{Volumes: volumes, Stop: units.Plan.Stop}, nil
}

// restore leaves it to the holder to check that no container has the volumes.
func (h handlers) restore(r *handler.Request, p *status.Snapshot, d status.Dataset, in api.VolumeRestore) (*api.VolumeRestored, error) {
	r.Audit.Add("volume", strings.Join(in.Volumes, " "), "snapshot", in.Snapshot)
	if _, err := volumesToRestore(r, p, d, in); err != nil {
		return nil, err
	}
	out, err := AskHolder(r.Context(), h.Remote, p, d, calls.LocalRestoreCall, in)
	r.Audit.Skip = err == nil && !out.Done
	return out, err
}
