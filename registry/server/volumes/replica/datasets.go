package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

type handlers struct {
	*control.Env
	*control.Writer
	*control.Remote
}

// Routes are the calls about replicated volumes. replicator is this machine's service; nil: it has none.
func Routes(e *control.Env, w *control.Writer, remote *control.Remote, replicator *api.Client) []handler.Route {
	h := handlers{e, w, remote}
	return []handler.Route{
		handler.Action(rpc.Of(api.PromoteVolumeCall), h.promote),
		handler.Action(rpc.Of(api.HandOverVolumeCall), h.handOver),
		handler.JSON(rpc.Of(api.VolumeLagCall), h.lag),
		Relay(replicator, calls.LocalVolumeLagCall),
		handler.JSON(rpc.Of(api.BackUpVolumeCall), h.backUp),
		handler.JSON(rpc.Of(api.CheckBackupCall), h.checkBackup),
		Relay(replicator, calls.LocalCheckBackupCall),
		Relay(replicator, calls.LocalBackUpCall),
		restoreBackupRoute(replicator),
		handler.JSON(setbackup.BeginCall, h.beginSetBackup),
		Relay(replicator, setbackup.LocalOfferCall),
		Relay(replicator, setbackup.LocalTakeCall),
		Relay(replicator, setbackup.LocalSendCall),
	}
}

// Relay passes a call about a {dataset} to this machine's service.
func Relay[In, Out any](replicator *api.Client, call rpc.Call[In, Out]) handler.Route {
	return handler.JSON(call, func(r *handler.Request, in In) (*Out, error) {
		if replicator == nil {
			return nil, control.RunsNothing()
		}
		out, err := rpc.Do(r.Context(), replicator, rpc.At(call, r.PathValue("dataset")), in)
		return &out, err
	})
}

// Find returns the dataset of a volume.
func Find(p *status.Snapshot, volume string) (status.Dataset, error) {
	d, pooled := status.Datasets(p.View)[volume]
	switch {
	case pooled:
		return d, nil
	case len(volumestatus.VolumesOf(p).List(volume)) == 0:
		return d, api.NotFound("no machine has a volume %s; see clusterctl volume list", volume)
	}
	return d, api.Conflict("volume %s is a plain directory; give its unit Copies= in [X-Cluster]", volume)
}

// FindToChange is [Find], and refuses a dataset that is being removed.
func FindToChange(p *status.Snapshot, volume string) (status.Dataset, error) {
	d, err := Find(p, volume)
	if err == nil && d.Removed {
		err = api.Conflict("volume %s is being removed", volume)
	}
	return d, err
}

// AskPrimary makes a call about a {dataset} on the machine that holds it.
func AskPrimary[In, Out any](ctx context.Context, remote *control.Remote, p *status.Snapshot, d status.Dataset, call rpc.Call[In, Out], in In) (*Out, error) {
	primary := registry.MachineID(d.Primary)
	if m := p.Machine(primary); !m.Reachable() {
		return nil, api.Conflict("volume %s: it is on %s, which is %s; try again once it has a primary", d.Volumes[0], p.Called(primary), m.State)
	}
	client, err := remote.Peer(p, primary)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Do(ctx, client, rpc.At(call, d.Name), in)
	if err != nil {
		return nil, fmt.Errorf("machine %s: %w", p.Called(primary), err)
	}
	return &out, nil
}

// Change writes a wish into the record of a volume's dataset, and into its machines' orders.
func Change(ctx context.Context, w *control.Writer, volume string, change func(*status.Snapshot, status.Dataset) error) error {
	_, err := w.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		d, err := FindToChange(p, volume)
		if err == nil {
			err = change(p, d)
		}
		if err != nil {
			return nil, nil, err
		}
		return []registry.Precondition{{Key: registry.DatasetKey(d.Name), Modified: d.Modified}}, d.Puts(d.Name), nil
	})
	return err
}

func (h handlers) promote(r *handler.Request, _ api.None) error {
	return audited(r, Change(r.Context(), h.Writer, r.PathValue("volume"), func(p *status.Snapshot, d status.Dataset) error {
		primary := p.Called(registry.MachineID(d.Primary))
		switch {
		case d.InElection(), d.RunsOnGrant(), p.ReplicaReport(d, d.Primary).GetSetBack() != nil:
			d.AcceptLoss = true
			return nil
		case volumestatus.ReplicationOf(p).StallOf(d, d.Primary) != nil && len(d.Standbys) > 0:
			d.AcceptLoss = true
			return nil
		case volumestatus.BackupsOf(p).OnlyBackupIsLeft(d):
			return api.Conflict("volume %s has no standby copy; bring %s back, or restore its backup: %s", r.PathValue("volume"), primary, volumestatus.BackupsOf(p).RestoreCommand(d))
		case slices.Contains(volumestatus.BackupsOf(p).HeldVolumes(d), r.PathValue("volume")):
			accepted := append(d.Accepted, volumestatus.BackupsOf(p).HeldVolumes(d)...)
			d.Accepted = slices.Compact(slices.Sorted(slices.Values(accepted)))
			return nil
		case p.Machine(registry.MachineID(d.Primary)).Reachable():
			return api.Conflict("%s holds volume %s, and is alive; to choose another primary: clusterctl volume move %[2]s MACHINE", primary, r.PathValue("volume"))
		case len(d.Standbys) == 0:
			return api.Conflict("volume %s has no standby copy; %s must return", r.PathValue("volume"), primary)
		}
		return api.Conflict("%s may still write to volume %s, or no unit is to run with it; once that machine is off, confirm it: clusterctl machine confirm-dead %[1]s", primary, r.PathValue("volume"))
	}))
}

// audited notes a call's volume for the audit log, unless the call has failed.
func audited(r *handler.Request, err error, more ...any) error {
	if err == nil {
		r.Audit.Add(append([]any{"volume", r.PathValue("volume")}, more...)...)
	}
	return err
}

func (h handlers) handOver(r *handler.Request, in api.VolumeHandOver) error {
	return audited(r, Change(r.Context(), h.Writer, r.PathValue("volume"), func(p *status.Snapshot, d status.Dataset) error {
		to, err := p.Find(in.Machine)
		if err == nil && string(to) != d.Primary { // that calls a move off
			err = operation.CheckVolumeFree(p, r.PathValue("volume"), to)
		}
		if err == nil {
			err = CheckHandOver(p, d, r.PathValue("volume"), to)
		}
		if err != nil {
			return err
		}
		d.MoveTo, d.Declined = string(to), ""
		return nil
	}), "to", in.Machine)
}

// CheckHandOver returns an error if a volume's dataset can't be asked to move now.
func CheckHandOver(p *status.Snapshot, d status.Dataset, volume string, to registry.MachineID) error {
	switch primary := registry.MachineID(d.Primary); {
	case d.Removed:
		return api.Conflict("volume %s is being removed", volume)
	case d.InElection() || !p.Machine(primary).Reachable():
		return api.Conflict("volume %s has no primary that could hand it over; see clusterctl volume problems", volume)
	case d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && d.Successor != string(to) && to != primary:
		return api.Conflict("volume %s is just moving to %s; try again afterwards", volume, p.Called(registry.MachineID(d.Successor)))
	}
	return nil
}

func (h handlers) lag(r *handler.Request, _ api.None) (*api.VolumeLag, error) {
	p := h.Cached()
	d, err := Find(p, r.PathValue("volume"))
	if err != nil {
		return nil, err
	}
	return AskPrimary(r.Context(), h.Remote, p, d, calls.LocalVolumeLagCall, api.None{})
}
