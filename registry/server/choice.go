package server

import (
	"cmp"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/membership"
	"github.com/clusterd/clusterd/registry/status"
)

// choose handles the request to make a machine a control machine, or to stop it being
// one. The engine leader carries that out afterwards.
func choose(choice registry.Choice) func(*Server, *Control, http.ResponseWriter, *http.Request) error {
	return func(s *Server, c *Control, w http.ResponseWriter, r *http.Request) error {
		if _, err := c.retry(r.Context(), func(view registry.View) ([]registry.Guard, []registry.Op, error) {
			return planChoice(c.picture(view, s.Now()), r.PathValue("machine"), choice)
		}); err != nil {
			return err
		}
		tell(r.Context(), "machine", r.PathValue("machine"))
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
}

// planChoice writes the choice down, unless it can't come true as things are: it would then
// come true some later day, to everybody's surprise.
func planChoice(p *status.Picture, text string, choice registry.Choice) ([]registry.Guard, []registry.Op, error) {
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
	return []registry.Guard{guard(p, registry.SettingsKey(m)), guard(p, registry.MachineKey(m))},
		[]registry.Op{{Key: registry.SettingsKey(m), Value: registry.Encode(settings)}}, nil
}
