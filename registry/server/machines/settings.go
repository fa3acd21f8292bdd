package machines

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/fleetv1"
	"github.com/clusterd/clusterd/registry/membership"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
)

// choose handles the request to make a machine a control machine, or to stop it being
// one. The engine leader carries that out afterwards.
func (h handlers) choose(choice registry.Choice) func(*route.Request, api.None) error {
	return func(r *route.Request, _ api.None) error {
		if _, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
			return planChoice(p, r.PathValue("machine"), choice)
		}); err != nil {
			return err
		}
		r.Audit.Add("machine", r.PathValue("machine"))
		return nil
	}
}

// planChoice writes the choice down, unless it can't come true as things are: it would then
// come true some later day, to everybody's surprise.
func planChoice(p *status.Snapshot, text string, choice registry.Choice) ([]registry.Guard, []registry.Op, error) {
	m, err := p.Find(text)
	if err != nil {
		return nil, nil, err
	}
	state, err := membership.Read(p.View)
	if err != nil {
		return nil, nil, err
	}
	info, promote := p.Machine(m), choice == registry.Choice_PROMOTED
	called := cmp.Or(info.Record.GetHostname(), m.Short())
	switch {
	case len(state.Members) == 0 || state.Members[0].ID == 0:
		return nil, nil, api.Conflict("etcd is outside, so each machine says itself whether it is a control machine: set Control= in its clusterd.conf")
	case p.Leader != "" && !p.Choices:
		return nil, nil, api.Conflict("the machine that leads has a clusterd that is too old for that; upgrade the control machines first")
	case promote && !info.Reachable():
		return nil, nil, api.Conflict("%s is %s; bring it back first", called, info.State)
	case promote && info.Record.GetEtcdPeer() == "":
		return nil, nil, api.Conflict("%s has Control=no; take that out of its clusterd.conf, and restart clusterd there", called)
	}
	if why := membership.Obstacle(state, m, choice); why != "" {
		return nil, nil, api.Conflict("%s", why)
	}
	settings := &registry.Settings{}
	if rec, ok := p.View.Get(registry.SettingsKey(m)); ok {
		if settings, err = status.ReadSettings(m, rec); err != nil {
			return nil, nil, api.Conflict("%v", err)
		}
	}
	settings.Control = choice
	return []registry.Guard{route.Unchanged(p, registry.SettingsKey(m)), route.Unchanged(p, registry.MachineKey(m))},
		[]registry.Op{{Key: registry.SettingsKey(m), Value: registry.Encode(settings)}}, nil
}

func (h handlers) confirmDead(r *route.Request, _ api.None) error {
	who := r.Caller.ID.Name
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
		return planConfirm(p, r.PathValue("machine"), who)
	}); err != nil {
		return err
	}
	r.Audit.Add("machine", r.PathValue("machine"))
	return nil
}

// planConfirm writes into a silent machine's away mark that it is dead. The
// machine takes the mark back if it comes back.
func planConfirm(p *status.Snapshot, text, who string) ([]registry.Guard, []registry.Op, error) {
	m, err := p.Find(text)
	if err != nil {
		return nil, nil, err
	}
	info := p.Machine(m)
	called := cmp.Or(info.Record.GetHostname(), m.Short())
	if _, living := p.View.Get(registry.AliveKey(m)); living {
		if info.State == api.StateAway {
			return nil, nil, api.Conflict("%s has stopped its clusterd a moment ago; in a few seconds, once its lease has run out, try again", called)
		}
		return nil, nil, api.Conflict("%s keeps its lease, so it is %s; turn it off first, or move its units away: clusterctl machine drain %s", called, info.State, called)
	}
	next := &registry.Away{SinceUnixMs: p.Now.UnixMilli(), Shutdown: true, ConfirmedBy: who}
	if rec, ok := p.View.Get(registry.AwayKey(m)); ok {
		if old, err := registry.Decode[registry.Away](rec); err == nil {
			next.SinceUnixMs, next.Incarnation = old.GetSinceUnixMs(), old.GetIncarnation()
		}
	}
	guards := []registry.Guard{route.Unchanged(p, registry.MachineKey(m)), route.Unchanged(p, registry.AliveKey(m)), route.Unchanged(p, registry.AwayKey(m))}
	return guards, []registry.Op{{Key: registry.AwayKey(m), Value: registry.Encode(next)}}, nil
}

func (h handlers) setMachine(r *route.Request, change api.SettingsChange) error {
	return ChangeSettings(h.Env, r, []fleetv1.MachineChange{{Machine: registry.MachineID(r.PathValue("machine")), Change: change}})
}

// ChangeSettings changes all the machines, or none if one of them can't be changed. If they
// don't fit in one transaction, they are changed in parts.
func ChangeSettings(e *route.Env, r *route.Request, changes []fleetv1.MachineChange) error {
	for some := range slices.Chunk(changes, registry.OpsMin) {
		if _, err := e.Update(r.Context(), func(p *status.Snapshot) (guards []registry.Guard, ops []registry.Op, err error) {
			for _, to := range some {
				guard, op, err := p.PlanSettings(string(to.Machine), to.Change)
				if err != nil {
					return nil, nil, err
				}
				if slices.Contains(guards, guard) {
					return nil, nil, api.BadRequest("set machine %s: it is named in two ways; use one", to.Machine)
				}
				guards, ops = append(guards, guard), append(ops, op)
			}
			return guards, ops, nil
		}); err != nil {
			return err
		}
		for _, to := range some {
			r.Audit.Add("machine", string(to.Machine), "change", to.Change.String())
		}
	}
	return nil
}
