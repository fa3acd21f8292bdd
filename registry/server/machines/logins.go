package machines

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/logins"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// EndpointRoutes is the call that clients make after each command. It does not wait for the registry.
func EndpointRoutes(e *handler.Env) []handler.Route {
	return []handler.Route{handler.JSON(logins.ListCall, func(r *handler.Request, _ api.None) (*logins.List, error) {
		view, isDeployer := e.Cached().View, r.Caller.IsDeployer()
		var all []logins.Machine
		for id := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
			m := endpointOf(view, id)
			if isDeployer {
				m.Login = ""
			}
			all = append(all, m)
		}
		if isDeployer || !r.URL.Query().Has("all") {
			all = logins.Candidates(all)
		}
		return &logins.List{Machines: all}, nil
	})}
}

// endpointOf takes the role from the member's record, which a machine can't write for itself.
func endpointOf(view registry.View, id registry.MachineID) logins.Machine {
	record := registry.Lookup[registry.Machine](view, registry.MachineKey(id))
	settings := registry.Lookup[registry.Settings](view, registry.SettingsKey(id))
	m := logins.Machine{ID: id, Hostname: record.GetHostname(), API: record.GetApi(), Login: settings.GetLogin(), Role: logins.Spare}
	switch member := registry.Lookup[registry.Member](view, registry.MemberKey(id)); {
	case member.GetPromoted():
		m.Role = logins.Control
	case member != nil, membership.KeepsCopy(view, id):
		m.Role = logins.Learner
	case record.GetEtcdPeer() == "", record.IsWorker(), settings.GetControl() == registry.Choice_DEMOTED:
		m.Role = logins.Never
	}
	return m
}

func (h handlers) setLogin(r *handler.Request, l logins.Login) error {
	if err := l.Check(); err != nil {
		return err
	}
	return h.change(r, func(p *status.Snapshot, m registry.MachineID) ([]registry.Precondition, []registry.Op, error) {
		return planSettings(p, m, func(s *registry.Settings) { s.Login = l.Endpoint() })
	})
}
