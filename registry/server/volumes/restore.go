package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/restoreplan"
	"github.com/clusterd/clusterd/unit"
)

func (h handlers) planRestore(r *handler.Request, in volumecalls.RestoreQuery) (*volumecalls.RestorePlan, error) {
	// The API answers before its machine has registered, and a new site has no other to read the repository.
	h.Await(r.Context(), registry.AliveKey(h.Machine), true, control.WriteWait)
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	for _, name := range in.Volumes {
		if _, err := replica.FindBackedUp(p, name); err != nil {
			return nil, err
		}
	}
	all, notes, err := restoreplan.Select(p, in)
	if err != nil {
		return nil, err
	}
	plan, list := &volumecalls.RestorePlan{Notes: notes}, h.listBackups(r.Context(), p, all)
	for _, a := range all {
		out := volumecalls.Application{Name: a.Name}
		if out.Backups, out.Notes, err = restoreplan.Choose(a, in.At, list); err == nil {
			err = foreseeRestore(p, &out, in)
		}
		if err != nil {
			out = volumecalls.Application{Name: a.Name, Backups: []volumecalls.Backup{}, Failure: err.Error(),
				Exit: api.ExitCode(err)}
			out.NeverBackedUp = restoreplan.WasNeverBackedUp(a, list)
		}
		plan.Applications = append(plan.Applications, out)
	}
	plan.Notes = append(plan.Notes, restoreplan.IntactNotes(p, plan.Applications)...)
	return plan, nil
}

func (h handlers) listBackups(ctx context.Context, p *status.Snapshot, all []restoreplan.Application) func(restoreplan.Volume) ([]backupcalls.Backup, error) {
	query := func(v restoreplan.Volume) replica.ListQuery {
		return replica.ListQuery{Secret: v.Secret(), Dataset: v.Source}
	}
	var queries []replica.ListQuery
	for _, a := range all {
		for _, v := range a.Volumes {
			queries = append(queries, query(v))
		}
	}
	list := h.backups.ListAll(ctx, p, queries)
	return func(v restoreplan.Volume) ([]backupcalls.Backup, error) { return list(query(v)) }
}

// foreseeRestore makes the checks of the operation, and adds what that would do.
func foreseeRestore(p *status.Snapshot, a *volumecalls.Application, q volumecalls.RestoreQuery) error {
	cluster := registry.Lookup[registry.Cluster](p.View, registry.ClusterKey)
	isForeign := func(tag string) bool {
		return strings.HasPrefix(tag, "cluster=") && tag != fmt.Sprintf("cluster=%s.%d", cluster.GetId(), cluster.GetEpoch())
	}
	for i, b := range a.Backups {
		a.Foreign = a.Foreign || b.Of == b.Volume && slices.ContainsFunc(b.LatestTags, isForeign)
		a.Backups[i].LostOn = restoreplan.LostOn(p, b.Volume)
	}
	a.Foreign = a.Foreign && !volumestatus.IsDrill(p.View) // it makes the client advise a take-over
	o := &registry.Operation{}
	if err := restoreplan.Draft(p, o, a.Backups, true); err != nil {
		return err
	}
	for _, name := range operation.Stops(p, o) {
		if q.From != "" && slices.Contains(p.Apps.Units(q.From), unit.Name(name)) {
			return api.Conflict("%s of application %s would have to stop, too; take out its dependency on the other application", name, q.From)
		}
		a.Stops = append(a.Stops, unit.Name(name))
	}
	if err := checkPartialRestore(p, o, q.LeaveOut, len(q.Volumes) == 0); err != nil {
		return err
	}
	a.Notes = slices.Concat(a.Notes, o.Notes, restoreplan.DiscardedNotes(p, *a, q.At))
	if q.Set == "" && !q.All {
		a.Notes = append(a.Notes, replica.PartialNotes(p, o.Volumes())...)
	}
	if len(a.Stops) == 0 && len(q.Volumes) == 0 {
		a.Notes = append(a.Notes, "no unit is to run with volume "+o.Volumes()[0]+", so the restore starts none; afterwards, start or apply them")
	}
	return operation.CheckFree(p, o)
}

// draftBackup takes the backups of a plan, or leaves the choice to the volumes' primaries.
func draftBackup(p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) error {
	if len(in.Volumes) > 1 && in.Backup.ID != "" {
		return api.BadRequest("an ID names the backup of one volume; for several, choose a time with --at")
	}
	backups := slices.Clone(in.Backups)
	for _, name := range in.Volumes {
		if _, err := replica.FindBackedUp(p, name); err != nil {
			return err
		}
		backups = append(backups, volumecalls.Backup{Volume: name, Of: name, ID: in.Backup.ID, LostOn: restoreplan.LostOn(p, name)})
	}
	for _, b := range backups {
		d := status.Datasets(p.View)[b.Volume]
		_, mayReturn := p.View.Get(registry.MachineKey(registry.MachineID(d.GetPrimary())))
		if b.LostOn != "" && mayReturn && !in.Backup.Replace {
			return api.Conflict("volume %s is on %s, which can't serve it; to give up that data and restore it elsewhere, add --replace, or run: clusterctl restore %s", b.Volume, b.LostOn, strings.Join(d.Units, " "))
		}
	}
	o.Replace = in.Backup.Replace
	o.Notes = append(o.Notes, replica.PartialNotes(p, in.Volumes)...) // a plan has warned for its own volumes
	return restoreplan.Draft(p, o, backups, in.Stop)
}

// download has the part's backups unpacked. The lock under the operation's own name stops no
// container; the machine keeps the download for as long as it lasts.
func (j *job) download(ctx context.Context, progress func(operation.Result)) error {
	err := rpc.Send(ctx, j.client, volumecalls.LocalLockCall,
		volumecalls.Lock{Operation: j.o.Id, Volumes: []string{j.o.Id}})
	if err != nil {
		return err
	}
	return j.askForBackups(ctx, volumecalls.LocalDownloadCall, progress)
}

// askForBackups sends the secrets along: the machine may have no unit that brings them.
func (j *job) askForBackups(ctx context.Context, call rpc.Call[volumecalls.Download, volumecalls.Downloaded], progress func(operation.Result)) (err error) {
	in := volumecalls.Download{Attempt: j.attempt(), Backups: volumestatus.BackupsOfPart(j.part), Replace: j.o.Replace, Secrets: map[string][]byte{}}
	for _, b := range j.part.Backups {
		if in.Secrets[b.Volume], err = secrets.Current(j.p, j.backups.Authority, b.Secret); err != nil {
			return err
		}
	}
	for {
		now, err := rpc.Do(ctx, j.client, rpc.At(call, j.task.Dataset), in)
		if err != nil {
			return err
		}
		result := operation.Result{UnderWay: now.UnderWay, Bytes: now.Bytes, Size: now.Of, Backups: now.Backups, Kept: now.Kept}
		if !now.UnderWay {
			j.result = result
			return nil
		}
		progress(result)
	}
}
