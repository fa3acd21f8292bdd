package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volumemove"
)

// MovePlanner computes where the engine would place units after a move of volumes.
type MovePlanner func(ctx context.Context, m api.ForeseenMove) (api.Prospect, error)

type handlers struct {
	*route.Env
	store  Store
	engine MovePlanner
	offers *offers
}

// Routes are the calls about volumes. The store is nil on a machine without volumes. Without
// an engine, placement is not checked before a move.
func Routes(e *route.Env, store Store, engine MovePlanner) []route.Route {
	h := handlers{e, store, engine, &offers{made: map[string]*offer{}}}
	return []route.Route{
		route.Status(e, api.VolumesCall),
		route.Status(e, api.DataProblemsCall),
		route.JSON(api.AcknowledgeDataCall, h.acknowledgeData),
		route.Action(api.RemoveVolumeCall, h.removeVolume),
		route.Stream(api.PlanVolumeMoveCall, h.planVolumeMove),
		route.Stream(api.MoveVolumeCall, h.moveVolume),
		route.Action(api.LocalRemoveVolumeCall, h.dropVolume),
		route.Action(api.LocalOfferVolumeCall, h.offerVolume),
		route.Raw(api.LocalSurveyVolumeCall, h.surveyVolume),
		route.Stream(api.LocalVolumeRoomCall, h.volumeRoom),
		route.Action(api.LocalHaveVolumeCall, h.haveVolume),
		route.Stream(api.LocalReadVolumeCall, h.readVolume),
		route.Stream(api.LocalTakeVolumeCall, h.takeVolume),
	}
}

func (h handlers) acknowledgeData(r *route.Request, asked api.DataAcknowledgement) (*api.DataProblems, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	problems := slices.DeleteFunc(p.DataProblems(), func(p api.DataProblem) bool { return !slices.Contains(asked.Volumes, p.Volume) })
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

var errAcknowledged = errors.New("nothing is left to write")

// acknowledge takes more than one transaction only for a duplicate on very many machines.
func (h handlers) acknowledge(ctx context.Context, problem api.DataProblem) error {
	for range 1 + len(problem.On)/registry.OpsMin {
		_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
			guards, ops, err := p.PlanAcknowledgement(problem)
			if err == nil && len(ops) == 0 {
				err = errAcknowledged
			}
			return guards, ops, err
		})
		if err != nil && !errors.Is(err, errAcknowledged) {
			return err
		}
	}
	return nil
}

func (h handlers) removeVolume(r *route.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	v, err := p.FindVolume(r.PathValue("volume"), r.URL.Query().Get("machine"), "")
	if err == nil {
		err = p.Reachable(v)
	}
	if err == nil {
		err = volumemove.CheckIdle(p, v)
	}
	if err != nil {
		return err
	}
	if err := h.removeFrom(r.Context(), p, v); err != nil {
		return err
	}
	r.Audit.Add("volume", v.Name, "machine", v.Machine)
	return nil
}

// removeFrom removes a volume from its machine, and waits until the cluster knows that.
func (h handlers) removeFrom(ctx context.Context, p *status.Snapshot, v api.Volume) error {
	client, err := h.Peer(p, v.Machine)
	if err != nil {
		return err
	}
	if err := client.LocalRemoveVolume(ctx, v.Name); err != nil {
		return fmt.Errorf("machine %s: %w", v.Called(), err)
	}
	h.Await(ctx, registry.VolumeKey(v.Machine, v.Name), false, route.WriteWait)
	return nil
}
