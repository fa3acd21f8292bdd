package machines

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// EndpointRoutes is the call that clients make after each command. It does not wait for the registry.
func EndpointRoutes(e *control.Env) []handler.Route {
	return []handler.Route{handler.JSON(machinecalls.ListLoginsCall,
		func(r *handler.Request, _ api.None) (*machinecalls.LoginList, error) {
			view, isDeployer := e.Cached().View, r.Caller.IsDeployer()
			var all []machinecalls.MachineLogin
			for id := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
				m := endpointOf(view, id)
				if isDeployer {
					m.Login = ""
				}
				all = append(all, m)
			}
			if isDeployer || !r.URL.Query().Has("all") {
				all = machinecalls.LoginCandidates(all)
			}
			return &machinecalls.LoginList{Machines: all}, nil
		})}
}

// endpointOf takes the role from the member's record, which a machine can't write for itself.
func endpointOf(view registry.View, id registry.MachineID) machinecalls.MachineLogin {
	record := registry.Lookup[registry.Machine](view, registry.MachineKey(id))
	settings := registry.Lookup[registry.Settings](view, registry.SettingsKey(id))
	m := machinecalls.MachineLogin{ID: id, Hostname: record.GetHostname(), API: record.GetApi(), Login: settings.GetLogin(), Role: machinecalls.RoleSpare}
	switch member := registry.Lookup[registry.Member](view, registry.MemberKey(id)); {
	case member.GetPromoted():
		m.Role = machinecalls.RoleControl
	case member != nil, membership.KeepsCopy(view, id):
		m.Role = machinecalls.RoleLearner
	case record.GetEtcdPeer() == "", record.IsWorker(), settings.GetControl() == registry.Choice_DEMOTED:
		m.Role = machinecalls.RoleNever
	}
	return m
}

func (h handlers) setLogin(r *handler.Request, l machinecalls.Login) error {
	if err := l.Check(); err != nil {
		return err
	}
	return h.change(r, func(p *status.Snapshot, m registry.MachineID) ([]registry.Precondition, []registry.Op, error) {
		return planSettings(p, m, func(s *registry.Settings) { s.Login = l.Endpoint() })
	})
}
