package verifications

import (
	"cmp"
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

// Routes are the calls about verification. replicator is this machine's service for volumes; nil: it has none.
func Routes(e *control.Env, w *control.Writer, replicator *api.Client) []handler.Route {
	list := func(ctx context.Context, caller control.Caller) (*verification.List, error) {
		if caller.IsDeployer() { // a repository has the volumes of all sets
			return &verification.List{Repositories: []verification.Repository{}}, nil
		}
		p, err := e.Recent(ctx)
		if err != nil {
			return nil, err
		}
		return &verification.List{Repositories: describe(p)}, nil
	}
	request := func(r *handler.Request, _ api.None) error {
		_, err := w.Update(r.Context(), requestAll)
		return err
	}
	readHere := func(r *handler.Request, in verification.Order) (*verification.Result, error) {
		if replicator == nil {
			return nil, control.RunsNothing()
		}
		result, err := rpc.Do(r.Context(), replicator, verification.LocalCall, in)
		return &result, err
	}
	return []handler.Route{
		handler.Query(verification.ListCall, list),
		handler.Action(verification.RequestCall, request),
		handler.JSON(verification.LocalCall, readHere),
	}
}

func describe(p *status.Snapshot) []verification.Repository {
	all := []verification.Repository{}
	if volumestatus.IsDrill(p.View) {
		return all
	}
	schedule := registry.Lookup[registry.BackupSchedule](p.View, registry.BackupScheduleKey)
	var datasets map[string]status.Dataset
	for id, record := range verification.InUse(p.View) {
		if datasets == nil {
			datasets = status.Datasets(p.View)
		}
		r := record.State(p.Now)
		r.ID = id
		r.Cluster = slices.Contains(r.Secrets, schedule.GetSecret())
		if record.Machine != "" {
			r.Hostname = p.Called(registry.MachineID(record.Machine))
		}
		for volume, d := range datasets {
			reaches := cmp.Or(record.Machine, d.Primary) == d.Primary
			if reaches && !d.Removed && slices.Contains(r.Secrets, d.Backup.For(volume).GetSecret()) {
				r.Volumes = append(r.Volumes, volume)
			}
		}
		slices.Sort(r.Volumes)
		all = append(all, r)
	}
	slices.SortStableFunc(all, func(a, b verification.Repository) int { return cmp.Compare(a.Name(), b.Name()) })
	return all
}

func requestAll(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op, err error) {
	if volumestatus.IsDrill(p.View) {
		return nil, nil, api.Conflict("this cluster is a drill, which verifies no backups; run this on the real cluster")
	}
	for id, r := range verification.InUse(p.View) {
		r.Request()
		preconditions = append(preconditions, p.View.Unchanged(verification.Prefix+id))
		ops = append(ops, registry.Op{Key: verification.Prefix + id, Value: registry.Encode(r)})
	}
	if len(ops) == 0 {
		return nil, nil, api.NotFound("no backup has gone to a repository yet; see clusterctl help backups")
	}
	return preconditions, ops, nil
}
