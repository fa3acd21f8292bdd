package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/volumemove"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// MovePlanner computes where the engine would place units after a move of volumes.
type MovePlanner func(ctx context.Context, m api.ForeseenMove) (api.Prospect, error)

type handlers struct {
	*control.Env
	*control.Writer
	*control.Remote
	store     Store
	engine    MovePlanner
	offers    *offers
	rollbacks Rollbacks
	backups   replica.Lister
	whole     *control.Env // with what a deployer does not see
}

// Routes are the calls about volumes. The store is nil on a machine without volumes. Without
// an engine, placement is not checked before a move.
func Routes(whole, e *control.Env, w *control.Writer, remote *control.Remote, store Store, engine MovePlanner, rollbacks Rollbacks, backups replica.Lister) []handler.Route {
	h := handlers{e, w, remote, store, engine, &offers{made: map[string]*offer{}}, rollbacks, backups, whole}
	return []handler.Route{
		handler.Status(e, rpc.Of(api.VolumesCall), answers.Volumes),
		dataProblemsRoute(e),
		handler.JSON(rpc.Of(api.AcknowledgeDataCall), h.acknowledgeData),
		handler.Action(rpc.Of(api.RemoveVolumeCall), h.removeVolume),
		handler.Action(unitcalls.DryRunRemoveVolumeCall, h.dryRunRemoval),
		handler.Stream(rpc.Of(api.PlanVolumeMoveCall), h.planVolumeMove),
		handler.Stream(rpc.Of(api.MoveVolumeCall), h.moveVolume),
		handler.Action(calls.LocalRemoveVolumeCall, h.dropVolume),
		handler.Action(calls.LocalOfferVolumeCall, h.offerVolume),
		handler.Raw(calls.LocalSurveyVolumeCall, h.surveyVolume),
		handler.Stream(calls.LocalVolumeSpaceCall, h.volumeSpace),
		handler.Action(calls.LocalHaveVolumeCall, h.haveVolume),
		handler.Stream(calls.LocalReadVolumeCall, h.readVolume),
		handler.Stream(calls.LocalTakeVolumeCall, h.receiveVolume),
		handler.JSON(volumecalls.PlanRestoreCall, h.planRestore),
		handler.JSON(volumecalls.BeginOperationCall, h.begin),
		handler.JSON(unitcalls.DryRunOperationCall, h.dryRunOperation),
		handler.Stream(volumecalls.FeedCall, h.feed),
		handler.Action(volumecalls.LocalLockCall, h.lockVolumes),
		handler.JSON(volumecalls.LocalDiscardCall, h.discardCopy),
		handler.Stream(rpc.Of(api.ExportVolumeCall), h.exportVolume),
		handler.JSON(volumecalls.PlanExportCall, h.planExport),
		handler.JSON(volumecalls.CompareCall, h.compare),
		handler.JSON(volumecalls.LocalCompareCall, h.compareLocal),
		handler.JSON(volumecalls.LocalForecastCall, h.diskForecast),
		handler.JSON(rpc.Of(api.PlanVolumeImportCall), h.planImport),
		handler.Stream(rpc.Of(api.ImportVolumeCall), h.importVolume),
		handler.JSON(rpc.Of(api.RestoreVolumeCall), h.restoreSnapshot),
		handler.JSON(rpc.Of(api.RestoreBackupCall), h.restoreBackup),
		handler.Stream(calls.LocalExportVolumeCall, h.exportLocalVolume),
		handler.Stream(calls.LocalExportSnapshotCall, h.exportLocalSnapshot),
		handler.Action(calls.LocalCheckVolumeImportCall, h.checkLocalImport),
		handler.Stream(calls.LocalImportVolumeCall, h.importLocalVolume),
	}
}

func (h handlers) acknowledgeData(r *handler.Request, asked api.DataAcknowledgement) (*api.DataProblems, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	problems := slices.DeleteFunc(volumestatus.DataOf(p).Problems(), func(p api.DataProblem) bool {
		return !slices.Contains(asked.Volumes, p.Volume)
	})
	for _, name := range asked.Volumes {
		if !slices.ContainsFunc(problems, func(p api.DataProblem) bool { return p.Volume == name }) {
			return nil, api.NotFound("there is nothing to acknowledge about %s; see clusterctl volume problems", name)
		}
	}
	for _, problem := range problems {
		if err := h.acknowledge(r.Context(), problem); err != nil {
			return nil, err
		}
		r.Audit.Add("volume", problem.Volume, "problem", problem.Kind)
	}
	return &api.DataProblems{Problems: append([]api.DataProblem{}, problems...)}, nil
}

var errNothingToWrite = errors.New("nothing is left to write")

// acknowledge takes more than one transaction only for a duplicate on very many machines.
func (h handlers) acknowledge(ctx context.Context, problem api.DataProblem) error {
	for range 1 + len(problem.On)/registry.OpsMin {
		_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
			preconditions, ops, err := volumestatus.DataOf(p).PlanAcknowledgement(problem)
			if err == nil && len(ops) == 0 {
				err = errNothingToWrite
			}
			return preconditions, ops, err
		})
		if err != nil && !errors.Is(err, errNothingToWrite) {
			return err
		}
	}
	return nil
}

// findRemovable returns the volume that a request names, unless its removal is refused. A replicated
// volume has further checks when its dataset is changed.
func (h handlers) findRemovable(r *handler.Request, p *status.Snapshot) (api.Volume, error) {
	v, err := volumestatus.VolumesOf(p).FindVolume(r.PathValue("volume"), r.URL.Query().Get("machine"), "")
	if err == nil && r.Caller.IsDeployer() {
		err = h.checkRemovalByDeployer(r, v)
	}
	if err == nil {
		err = operation.CheckVolumeFree(p, v.Name, "")
	}
	if err != nil || v.Replication != nil {
		return v, err
	}
	if err := volumestatus.VolumesOf(p).Reachable(v); err != nil {
		return v, err
	}
	return v, volumemove.CheckIdle(p, v)
}

func checkConsentToRemove(r *handler.Request, p *status.Snapshot, v api.Volume) error {
	return r.Consent().Check(unprotect.In(unprotect.Change{Deleted: []api.Volume{v}}))
}

// namedVolumes are all volumes of a request for removal.
func namedVolumes(r *handler.Request, v api.Volume) []string {
	return slices.Sorted(slices.Values(append(r.URL.Query()["with"], v.Name)))
}

func (h handlers) removeVolume(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	v, err := h.findRemovable(r, p)
	if err != nil {
		return err
	}
	if err := checkConsentToRemove(r, p, v); err != nil {
		return err
	}
	if v.Replication != nil {
		if err := h.backUpLast(r, p, v); err != nil {
			return err
		}
		return h.removeDataset(r, v)
	}
	if err := h.removeFrom(r.Context(), p, v); err != nil {
		return err
	}
	r.Audit.Add("volume", v.Name, "machine", v.Machine)
	return h.releaseOwner(r.Context(), v.Name)
}

// removeDataset has all copies of a replicated volume deleted. Those on absent machines go when
// these return.
func (h handlers) removeDataset(r *handler.Request, v api.Volume) error {
	named := namedVolumes(r, v)
	whole := false
	err := replica.Change(r.Context(), h.Writer, v.Name, func(p *status.Snapshot, d status.Dataset) error {
		err := volumestatus.VolumesOf(p).RemoveFrom(d, named)
		whole = d.Removed
		return err
	})
	if err != nil {
		return err
	}
	if whole { // the order is stored; the waits only keep the next list current
		h.Await(r.Context(), registry.DatasetKey(v.Replication.Dataset), false, control.WriteWait)
	}
	for _, name := range named {
		r.Audit.Add("volume", name, "machine", v.Machine)
		h.Await(r.Context(), registry.VolumeKey(v.Machine, name), false, time.Second)
		err = errors.Join(err, h.releaseOwner(r.Context(), name))
	}
	return err
}

// releaseOwner takes a volume from its set once the last copy is gone.
func (h handlers) releaseOwner(ctx context.Context, volume string) error {
	_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		preconditions, ops := ownership.ReleaseVolume(p.View, volume)
		if len(ops) == 0 {
			return nil, nil, errNothingToWrite
		}
		return preconditions, ops, nil
	})
	if err != nil && !errors.Is(err, errNothingToWrite) {
		return fmt.Errorf("volume %s is removed, but its name still belongs to its application: %w", volume, err)
	}
	return nil
}

// removeFrom removes a volume from its machine, and waits until the cluster knows that.
func (h handlers) removeFrom(ctx context.Context, p *status.Snapshot, v api.Volume) error {
	client, err := h.Peer(p, v.Machine)
	if err != nil {
		return err
	}
	if err := rpc.Send(ctx, client, rpc.At(calls.LocalRemoveVolumeCall, v.Name), api.None{}); err != nil {
		return fmt.Errorf("machine %s: %w", v.Called(), err)
	}
	// A machine that lacks the volume's disk has removed nothing, and would keep its record.
	missing := api.DataProblem{Kind: api.DataMissing, Volume: v.Name, From: &api.MachineName{Machine: v.Machine}}
	if err := h.acknowledge(ctx, missing); err != nil {
		return err
	}
	h.Await(ctx, registry.VolumeKey(v.Machine, v.Name), false, control.WriteWait) // it is gone, even if the report is late
	return nil
}

// transfer is the copying of volumes to a machine.
type transfer struct {
	p       *status.Snapshot
	request api.VolumeMove
	volumes []api.Volume
	to      registry.MachineID
	peer    func(registry.MachineID) (*api.Client, error)
	resumes bool // a copy on the target is from an earlier attempt of the same operation

	// check fills these, by the volume's name.
	stamps  map[string]string
	arrived map[string]bool // an interrupted move has copied it, and only the source is left to remove
}

// newTransfer finds the volumes and machines that a request means. Of several volumes, it
// leaves out those that are at the target already, so that an interrupted move can be repeated.
func (h handlers) newTransfer(ctx context.Context, names []string, request api.VolumeMove) (*transfer, error) {
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	t := &transfer{p: p, request: request, peer: func(m registry.MachineID) (*api.Client, error) { return h.Peer(p, m) }}
	if t.to, err = p.Find(request.Machine); err != nil {
		return nil, err
	}
	for _, name := range names {
		if err := operation.CheckVolumeFree(p, name, t.to); err != nil {
			return nil, err
		}
		if all := volumestatus.VolumesOf(p).List(name); len(names) > 1 && len(all) == 1 && all[0].Machine == t.to {
			continue
		}
		v, err := volumestatus.VolumesOf(p).FindVolume(name, request.From, t.to)
		switch whole, partial := v.PartialOf(); {
		case err != nil:
			return nil, err
		case v.Replication != nil:
			return nil, api.BadRequest("volume %s is replicated; move it by itself, with clusterctl volume move %[1]s MACHINE", name)
		case partial:
			return nil, api.BadRequest("%s is only a partial copy; to finish its move: clusterctl volume move %s %s", name, whole, v.Called())
		case v.Machine == t.to:
			return nil, api.Conflict("volume %s is on %s already", v.Name, v.Called())
		}
		for _, m := range []registry.MachineID{v.Machine, t.to} {
			if info := p.Machine(m); !info.Reachable() {
				return nil, api.Conflict("%s can't go from %s to %s: %s is %s; try again once it is back", name, v.Called(), t.target(), p.Called(m), info.State)
			}
		}
		t.volumes = append(t.volumes, v)
	}
	if len(t.volumes) == 0 {
		return nil, api.Conflict("volumes %s are on %s already", strings.Join(names, ", "), t.target())
	}
	return t, nil
}

func (t *transfer) target() string { return t.p.Called(t.to) }

// check asks the machines whether the copies can succeed. It corrects the volumes' sizes, and
// returns what the user should know.
func (t *transfer) check(ctx context.Context) (notes []string, err error) {
	taker, err := t.peer(t.to)
	if err != nil {
		return nil, err
	}
	var copies []volumemove.Replica
	t.stamps, t.arrived = map[string]string{}, map[string]bool{}
	for i, v := range t.volumes {
		from, err := t.peer(v.Machine)
		if err != nil {
			return nil, err
		}
		survey, err := api.DoSlowly(ctx, from, rpc.Public(rpc.At(calls.LocalSurveyVolumeCall, v.Name)), api.None{})
		if err != nil {
			return nil, fmt.Errorf("machine %s: %w", v.Called(), err)
		}
		t.volumes[i].Bytes = uint64(survey.Bytes)
		t.stamps[v.Name] = survey.Stamp
		if t.hasArrived(ctx, taker, v) {
			t.arrived[v.Name] = true
			continue
		}
		ask := api.VolumeRoomRequest{Attributes: slices.Sorted(maps.Keys(survey.Attributes))}
		room, err := api.DoSlowly(ctx, taker, rpc.Public(rpc.At(calls.LocalVolumeSpaceCall, v.Name)), ask)
		if err != nil {
			return nil, t.targetError(v, err)
		}
		copies = append(copies, volumemove.Replica{Name: v.Name, Survey: survey, FreeSpace: room})
	}
	return volumemove.CheckCopies(copies, t.target(), t.request.DropAttributes)
}

// hasArrived says that the target's copy was made from the source, which has not changed since.
// If the target can't tell, its copy is refused like any other duplicate.
func (t *transfer) hasArrived(ctx context.Context, taker *api.Client, v api.Volume) bool {
	if _, has := t.otherCopy(v); !has && !t.resumes {
		return false
	}
	there, err := api.DoSlowly(ctx, taker, rpc.Public(rpc.At(calls.LocalSurveyVolumeCall, v.Name)), api.None{})
	hasFiles := there.Files > 1                                             // besides its own directory; an empty one is simply replaced
	same := there.Origin == t.stamps[v.Name] || t.resumes && t.request.Keep // then it has no origin
	return err == nil && hasFiles && same
}

// otherCopy returns the target's own volume of the same name.
func (t *transfer) otherCopy(v api.Volume) (api.Volume, bool) {
	for _, other := range volumestatus.VolumesOf(t.p).List(v.Name) {
		if other.Machine == t.to {
			return other, true
		}
	}
	return api.Volume{}, false
}

// targetError names the target in its error. If that has a volume of the same name, it adds
// advice.
func (t *transfer) targetError(v api.Volume, err error) error {
	if other, has := t.otherCopy(v); has {
		inUse := func(v api.Volume) bool { return volumemove.CheckIdle(t.p, v) != nil }
		return api.Conflict("%s: %v; %s", t.target(), err, volumemove.DuplicateAdvice(v, other, inUse))
	}
	return fmt.Errorf("%s: %w", t.target(), err)
}

// copy makes the target fetch a volume.
func (t *transfer) copy(ctx context.Context, v api.Volume, progress func(api.VolumeProgress)) error {
	from, err := t.peer(v.Machine)
	if err != nil {
		return err
	}
	taker, err := t.peer(t.to)
	if err != nil {
		return err
	}
	offer := api.VolumeOffer{To: t.to}
	if err := rpc.Send(ctx, from, rpc.At(calls.LocalOfferVolumeCall, v.Name), offer); err != nil {
		return fmt.Errorf("machine %s: %w", v.Called(), err)
	}
	// The target reads its partial copy before it asks for the rest, which may take longer
	// than an offer lasts.
	waiting, begun := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer begun()
	renewing.Go(func() {
		for backoff.Sleep(waiting, offerLasts/4) {
			_ = rpc.Send(waiting, from, rpc.At(calls.LocalOfferVolumeCall, v.Name), offer) // if it ends, the target says so
		}
	})
	take := api.VolumeTake{From: v.Machine, Address: t.p.Machine(v.Machine).Record.GetApi(), DropAttributes: t.request.DropAttributes}
	if !t.request.Keep {
		take.Origin = t.stamps[v.Name]
	}
	for _, u := range v.Units {
		take.Units = append(take.Units, string(u))
	}
	err = api.FollowCopy(ctx, taker, rpc.Public(rpc.At(calls.LocalTakeVolumeCall, v.Name)), take,
		func(now api.VolumeProgress) {
			if now.Bytes > 0 {
				begun()
			}
			now.Of = int64(v.Bytes)
			progress(now)
		})
	if err != nil {
		return fmt.Errorf("%s: %w", t.target(), err)
	}
	return nil
}

// planVolumeMove makes all checks of a move, and says which units are to be stopped for it.
func (h handlers) planVolumeMove(r *handler.Request, in api.VolumePlanRequest) error {
	names := slices.Compact(slices.Sorted(slices.Values(append(in.With, r.PathValue("volume")))))
	t, err := h.newTransfer(r.Context(), names, in.VolumeMove)
	if err != nil {
		return err
	}
	units, err := volumemove.PlanUnits(t.p, t.volumes, t.to, in.Stop)
	if err != nil {
		return err
	}
	return answerSlowly(r, func(ctx context.Context) (api.VolumePlan, error) {
		if err := h.checkPlacement(ctx, units, t.to); err != nil {
			return api.VolumePlan{}, err
		}
		notes, err := t.check(ctx)
		plan := units.Plan
		plan.Volumes, plan.Notes = t.volumes, append(plan.Notes, notes...)
		return plan, err
	})
}

func (h handlers) checkPlacement(ctx context.Context, units *volumemove.Units, to registry.MachineID) error {
	if h.engine == nil {
		return nil
	}
	prospect, err := h.engine(ctx, api.ForeseenMove{VolumePlan: units.Plan, To: to})
	if err != nil {
		return err
	}
	return units.CheckPlacement(prospect)
}
