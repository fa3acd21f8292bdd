package machines

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/fleetv1"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// Meter measures the machine that the API runs on.
type Meter interface {
	// Usage says what the machine and its units use.
	Usage(ctx context.Context) (api.Usage, error)
	// MachineUsage is Usage without the units.
	MachineUsage() (api.Usage, error)
}

type handlers struct {
	Remover
	*control.Remote
	meter Meter
}

// Routes are the calls about machines. The meter is nil on a machine without units.
func Routes(remover Remover, remote *control.Remote, meter Meter) []handler.Route {
	h := handlers{remover, remote, meter}
	return []handler.Route{
		handler.Status(h.Env, rpc.Of(api.MachinesCall), answers.Machines),
		handler.UnitList(h.Env, rpc.Of(api.MachineUnitsCall), answers.MachineUnits),
		handler.JSON(rpc.Of(api.RemoveMachineCall), h.removeMachine),
		handler.Action(rpc.Of(api.SetMachineCall), h.setMachine),
		handler.Action(machinecalls.SetLoginCall, h.setLogin),
		handler.Action(rpc.Of(api.ConfirmDeadCall), h.confirmDead),
		handler.Action(rpc.Of(api.PromoteCall), h.choose(registry.Choice_PROMOTED, false)),
		handler.Action(rpc.Of(api.DemoteCall), h.choose(registry.Choice_DEMOTED, false)),
		handler.Action(machinecalls.DemoteCall, h.choose(registry.Choice_DEMOTED, true)),
		handler.Action(rpc.Of(api.RebootCall), h.orderReboots),
		handler.Action(rpc.Of(api.CancelRebootsCall), h.cancelReboots),
		handler.Action(rpc.Of(api.DryRunRebootCall), h.dryRunReboots),
		handler.JSON(rpc.Of(api.UsageCall), h.usage),
		handler.JSON(calls.LocalUsageCall, h.localUsage),
	}
}

// change writes what plan says for the machine in a call's path.
func (h handlers) change(r *handler.Request, plan func(*status.Snapshot, registry.MachineID) ([]registry.Precondition, []registry.Op, error)) error {
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		m, err := p.Find(r.PathValue("machine"))
		if err != nil {
			return nil, nil, err
		}
		return plan(p, m)
	})
	if err == nil {
		r.Audit.Add("machine", r.PathValue("machine"))
	}
	return err
}

// choose handles the request to make a machine a control machine, or to stop it being
// one. The engine leader carries that out afterwards.
func (h handlers) choose(choice registry.Choice, keepCopy bool) func(*handler.Request, api.None) error {
	return func(r *handler.Request, _ api.None) error {
		return h.change(r, func(p *status.Snapshot, m registry.MachineID) ([]registry.Precondition, []registry.Op, error) {
			return planChoice(p, m, choice, keepCopy)
		})
	}
}

// planChoice writes the choice down, unless it can't come true as things are: it would then
// come true some later day, to everybody's surprise.
func planChoice(p *status.Snapshot, m registry.MachineID, choice registry.Choice, keepCopy bool) ([]registry.Precondition, []registry.Op, error) {
	state, err := membership.Read(p.View)
	if err != nil {
		return nil, nil, err
	}
	info, promote := p.Machine(m), choice == registry.Choice_PROMOTED
	called := p.Called(m)
	switch {
	case promote && info.Record.IsWorker():
		return nil, nil, api.Refused("%s is a worker, and never a control machine; to change that, remove it, and join it with an ordinary token", called)
	case len(state.Members) == 0 || state.Members[0].ID == 0:
		return nil, nil, api.Conflict("etcd is external, so each machine decides whether it is a control machine: set Control= in its clusterd.conf")
	case promote && !info.Reachable():
		return nil, nil, api.Conflict("%s is %s; bring it back first", called, info.State)
	case promote && info.Record.GetEtcdPeer() == "":
		return nil, nil, api.Conflict("%s has Control=no; take that out of its clusterd.conf, and restart clusterd there", called)
	}
	if why := membership.CopyObstacle(state, m); keepCopy && why != "" {
		return nil, nil, api.Conflict("%s can't keep a copy of the cluster store: %s", called, why)
	}
	if why := membership.Obstacle(state, m, choice); why != "" {
		return nil, nil, api.Conflict("%s", why)
	}
	return planSettings(p, m, func(s *registry.Settings) { s.Control, s.KeepCopy = choice, keepCopy })
}

func planSettings(p *status.Snapshot, m registry.MachineID, edit func(*registry.Settings)) ([]registry.Precondition, []registry.Op, error) {
	settings := &registry.Settings{}
	if rec, ok := p.View.Get(registry.SettingsKey(m)); ok {
		var err error
		if settings, err = status.ReadSettings(m, rec); err != nil {
			return nil, nil, api.Conflict("%v", err)
		}
	}
	edit(settings)
	return []registry.Precondition{p.View.Unchanged(registry.SettingsKey(m)), p.View.Unchanged(registry.MachineKey(m))},
		[]registry.Op{{Key: registry.SettingsKey(m), Value: registry.Encode(settings)}}, nil
}

func (h handlers) confirmDead(r *handler.Request, _ api.None) error {
	return h.change(r, func(p *status.Snapshot, m registry.MachineID) ([]registry.Precondition, []registry.Op, error) {
		return planConfirm(p, m, r.Caller.Author())
	})
}

// planConfirm writes into a silent machine's away mark that it is dead. The
// machine takes the mark back if it comes back.
func planConfirm(p *status.Snapshot, m registry.MachineID, who string) ([]registry.Precondition, []registry.Op, error) {
	info := p.Machine(m)
	called := p.Called(m)
	if _, living := p.View.Get(registry.AliveKey(m)); living {
		if info.State == api.StateAway {
			return nil, nil, api.Conflict("%s has stopped its clusterd a moment ago; in a few seconds, once its lease has expired, try again", called)
		}
		return nil, nil, api.Conflict("%s still renews its lease, so it is %s; turn it off first, or move its units away: clusterctl machine drain %s", called, info.State, called)
	}
	next := &registry.Away{SinceUnixMs: p.Now.UnixMilli(), Shutdown: true, ConfirmedBy: who}
	if old := registry.Lookup[registry.Away](p.View, registry.AwayKey(m)); old != nil {
		next.SinceUnixMs, next.Incarnation = old.SinceUnixMs, old.Incarnation
	}
	preconditions := []registry.Precondition{p.View.Unchanged(registry.MachineKey(m)), p.View.Unchanged(registry.AliveKey(m)), p.View.Unchanged(registry.AwayKey(m))}
	return preconditions, []registry.Op{{Key: registry.AwayKey(m), Value: registry.Encode(next)}}, nil
}

func (h handlers) setMachine(r *handler.Request, change api.SettingsChange) error {
	return ChangeSettings(h.Writer, r, []fleetv1.MachineChange{{Machine: registry.MachineID(r.PathValue("machine")), Change: change}})
}

// ChangeSettings changes all the machines, or none if one of them can't be changed. If they
// don't fit in one transaction, they are changed in parts.
func ChangeSettings(w *control.Writer, r *handler.Request, changes []fleetv1.MachineChange) error {
	for some := range slices.Chunk(changes, registry.OpsMin) {
		if _, err := w.Update(r.Context(), func(p *status.Snapshot) (preconditions []registry.Precondition,
			ops []registry.Op, err error) {
			for _, to := range some {
				precondition, op, err := p.PlanSettings(string(to.Machine), to.Change)
				if err != nil {
					return nil, nil, err
				}
				if slices.Contains(preconditions, precondition) {
					return nil, nil, api.BadRequest("set machine %s: it is named in two ways; use one", to.Machine)
				}
				preconditions, ops = append(preconditions, precondition), append(ops, op)
			}
			return preconditions, ops, nil
		}); err != nil {
			return err
		}
		for _, to := range some {
			r.Audit.Add("machine", string(to.Machine), "change", to.Change.String())
		}
	}
	return nil
}
