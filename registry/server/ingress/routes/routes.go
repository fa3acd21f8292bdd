package routes

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	clusterversion "github.com/clusterd/clusterd/registry/version"
)

type handlers struct {
	*control.Env
	seen         *control.Env
	directory    *Directory
	certificates Certificates
	addresses    AddressProblems
	gaps         AccessRuleGaps
	writer       *control.Writer
}

// AccessRuleGaps finds the ingress machines that don't follow the options of routes.
type AccessRuleGaps func(context.Context, *status.Snapshot) ingressstatus.AccessRuleGaps

// AddressProblems says why nothing answers at the addresses of the ingress.
type AddressProblems func(context.Context, *status.Snapshot) []ingress.Problem

// Routes are the calls that read the directory. e is the whole cluster, and seen is what the caller
// sees of it.
func Routes(e, seen *control.Env, w *control.Writer, d *Directory, certificates Certificates, addresses AddressProblems, gaps AccessRuleGaps) []handler.Route {
	h := handlers{e, seen, d, certificates, addresses, gaps, w}
	return []handler.Route{
		handler.Stream(ingress.FollowCall, h.follow), // the directory checks the caller, also later on
		handler.JSON(ingress.ListCall, h.list),
		handler.Query(ingress.ProblemsCall, h.problems),
		handler.JSON(ingress.DropAccessRulesCall, h.dropGuards),
		OnlyIngress(e, handler.JSON(ingress.ReportAccessRulesCall, h.reportGuards))[0],
	}
}

func (h handlers) follow(r *handler.Request, _ api.None) error {
	f, err := h.directory.follow(r.Context(), registry.MachineID(r.Caller.ID.Name))
	if err != nil {
		return err
	}
	defer h.directory.leave(f)
	feed.Serve(r, h.Heartbeat, f.wake, func() ([][]byte, error) {
		if err := h.directory.forgetRegained(r.Context(), h.writer.Commit); err != nil { // the next table tries again
			h.Log.Warn("regained access rules not recorded", "error", err)
		}
		return h.directory.news(f)
	})
	return nil
}

// OnlyIngress makes routes refuse every caller that is not an ingress machine at that moment.
func OnlyIngress(e *control.Env, routes ...handler.Route) []handler.Route {
	checked := make([]handler.Route, len(routes))
	for i, inner := range routes {
		checked[i] = inner
		checked[i].Handle = func(r *handler.Request) error {
			if !r.Caller.IsMachine() {
				return api.Refused("refused to %s: the call is for ingress machines", r.Caller)
			}
			p, err := e.Fresh(r.Context())
			if err != nil {
				return err
			}
			if err := checkIngress(p.View, registry.MachineID(r.Caller.ID.Name)); err != nil {
				return err
			}
			return inner.Handle(r)
		}
	}
	return checked
}

// checkIngress refuses a machine that is not an ingress machine, or that can't read the table.
func checkIngress(view registry.View, m registry.MachineID) error {
	if _, removed := view.Get(registry.RemovedKey(m)); removed {
		return control.RemovedError(m)
	}
	settings := registry.Lookup[registry.Ingress](view, registry.IngressKey)
	if settings == nil {
		return api.Refused("refused: " + disabled)
	}
	record := registry.Lookup[registry.Machine](view, registry.MachineKey(m))
	metadata := registry.EffectiveMetadata(record, registry.Lookup[registry.Settings](view, registry.SettingsKey(m)))
	if !settings.Selects(m, record, metadata) {
		return api.Refused("refused: machine %s is not an ingress machine; see clusterctl ingress show", m.Short())
	}
	if clusterversion.IsOutdated(record, 0) { // its proxy would ignore guards that it doesn't know
		return api.Refused("refused: machine %s has clusterd %v; upgrade it", m.Short(), clusterversion.OfMachine(record))
	}
	return nil
}
