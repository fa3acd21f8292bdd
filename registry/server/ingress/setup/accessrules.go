package setup

import (
	"context"
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

// AccessRuleGaps returns a function that adds to [ingressstatus.FindAccessRuleGaps] what only the proxies know:
// one may get no tables although its machine is alive.
func AccessRuleGaps(
	e *control.Env, remote *control.Remote, local ingress.Local,
) func(context.Context, *status.Snapshot) ingressstatus.AccessRuleGaps {
	h := handlers{Env: e, remote: remote, local: local}
	return func(ctx context.Context, p *status.Snapshot) ingressstatus.AccessRuleGaps {
		var asked []ingress.Machine
		for _, id := range ingressstatus.Machines(p) {
			if p.Machine(id).Reachable() && len(asked) < ingress.AskedMax {
				asked = append(asked, ingress.Machine{MachineName: api.MachineName{Machine: id, Hostname: p.Called(id)}})
			}
		}
		ctx, cancel := context.WithTimeout(ctx, holderWait)
		defer cancel()
		gaps := ingressstatus.FindAccessRuleGaps(p)
		for i, a := range h.ask(ctx, p, asked) {
			if a.Status != nil && a.Status.Revision != 0 && a.Status.Silent > ingress.SilenceMax {
				gaps.CutOff = append(gaps.CutOff, asked[i].Hostname)
			}
		}
		return gaps
	}
}

// Unconfirmed returns a function that asks each ingress machine, unless it is shut down, for its access rules.
func Unconfirmed(
	e *control.Env, remote *control.Remote, local ingress.Local,
) func(context.Context, *status.Snapshot, ingress.AccessRuleSum) ([]string, bool) {
	h := handlers{Env: e, remote: remote, local: local}
	return func(ctx context.Context, p *status.Snapshot, guards ingress.AccessRuleSum) (hosts []string, mayFollow bool) {
		var asked []ingress.Machine
		for _, id := range ingressstatus.Machines(p) {
			if !registry.Lookup[registry.Away](p.View, registry.AwayKey(id)).GetShutdown() {
				asked = append(asked, ingress.Machine{MachineName: api.MachineName{Machine: id}})
			}
		}
		for i, a := range h.ask(ctx, p, asked) {
			if id := asked[i].Machine; !a.confirms(guards) {
				hosts = append(hosts, p.Called(id))
				mayFollow = mayFollow || p.Machine(id).Reachable()
			}
		}
		slices.Sort(hosts)
		return hosts, mayFollow
	}
}

// confirms is also true of a machine that can't have a proxy.
func (a answer) confirms(guards ingress.AccessRuleSum) bool {
	if a.err != nil {
		return api.ProblemOf(a.err).Status == http.StatusNotImplemented
	}
	return a.Status != nil && a.Status.Confirms(guards)
}
