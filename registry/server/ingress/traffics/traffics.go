package traffics

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress/traffic"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

// answerMax is how long a proxy that hangs delays the answer.
const answerMax = 1500 * time.Millisecond

// Names returns the routes that belong to the sets that a caller sees.
type Names func(ctx context.Context, p *status.Snapshot, sees func(set string) bool) ([]string, error)

type handlers struct {
	*control.Env
	remote *control.Remote
	proxy  *api.Client
	names  Names
}

// Routes are the calls for traffic. proxy is this machine's; nil: it runs no units.
func Routes(e *control.Env, remote *control.Remote, proxy *api.Client, names Names) []handler.Route {
	h := handlers{e, remote, proxy, names}
	return []handler.Route{handler.JSON(traffic.Call, h.report), handler.JSON(traffic.LocalCall, h.countHere)}
}

func (h handlers) countHere(r *handler.Request, _ api.None) (*traffic.Counted, error) {
	counted, err := h.askProxy(r.Context())
	return &counted, err
}

func (h handlers) askProxy(ctx context.Context) (traffic.Counted, error) {
	if h.proxy == nil {
		return traffic.Counted{}, control.RunsNothing()
	}
	return rpc.Do(ctx, h.proxy, traffic.ProxyCall, api.None{})
}

// report needs no quorum: the proxies serve without one.
func (h handlers) report(r *handler.Request, _ api.None) (*traffic.Report, error) {
	p := h.Cached()
	routes, err := h.names(r.Context(), p, r.Caller.Sees)
	if err != nil || len(routes) == 0 {
		return &traffic.Report{}, err
	}
	answers, missing := h.gather(r.Context(), p)
	report := traffic.Sum(routes, answers, len(missing))
	if !r.Caller.IsDeployer() {
		report.MissingHosts = missing
	}
	return &report, nil
}

// gather returns the counts of the proxies, and the names of the machines that have given none.
func (h handlers) gather(ctx context.Context, p *status.Snapshot) (answers []traffic.Counted, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	machines := ingressstatus.Machines(p)
	counted := make([]*traffic.Counted, len(machines))
	var asking sync.WaitGroup
	for i, m := range machines {
		ask := h.sourceOf(p, m)
		if ask == nil {
			continue
		}
		asking.Go(func() {
			if answer, err := ask(ctx); err == nil {
				counted[i] = &answer
			}
		})
	}
	asking.Wait()
	for i, answer := range counted {
		if answer == nil {
			missing = append(missing, p.Called(machines[i]))
		} else {
			answers = append(answers, *answer)
		}
	}
	slices.Sort(missing)
	return answers, missing
}

// source asks one ingress machine.
type source func(context.Context) (traffic.Counted, error)

// sourceOf returns nil for a machine that is known to be out of reach.
func (h handlers) sourceOf(p *status.Snapshot, m registry.MachineID) source {
	if m == h.Machine {
		return h.askProxy
	}
	client, err := h.remote.Peer(p, m)
	if err != nil || !p.Machine(m).Reachable() {
		return nil
	}
	return func(ctx context.Context) (traffic.Counted, error) {
		return rpc.Do(ctx, client, traffic.LocalCall, api.None{})
	}
}
