package trials

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

const (
	// countMax is how long a proxy that does not probe may take.
	countMax = evidence.TableWait + 500*time.Millisecond
	// probeMax allows for a probe of each version that hangs.
	probeMax = 2*evidence.ProbeTimeout + 5*time.Second
)

type handlers struct {
	*control.Env
	remote *control.Remote
	proxy  *api.Client
}

// Routes are the calls for evidence. proxy is this machine's; nil: it runs no units.
func Routes(e *control.Env, remote *control.Remote, proxy *api.Client) []handler.Route {
	h := handlers{e, remote, proxy}
	return []handler.Route{handler.JSON(evidence.Call, h.report), handler.JSON(evidence.LocalCall, h.findHere)}
}

func (h handlers) findHere(r *handler.Request, q evidence.Query) (*evidence.Findings, error) {
	found, err := h.askProxy(r.Context(), q)
	return &found, err
}

func (h handlers) askProxy(ctx context.Context, q evidence.Query) (evidence.Findings, error) {
	if h.proxy == nil {
		return evidence.Findings{}, control.RunsNothing()
	}
	return rpc.Do(ctx, h.proxy, evidence.ProxyCall, q)
}

func (h handlers) report(r *handler.Request, in evidence.Request) (*evidence.Report, error) {
	name, err := r.UnitName()
	if err != nil {
		return nil, err
	}
	c := ingress.InstanceID{Unit: name, Machine: registry.MachineID(r.Caller.ID.Name)}
	p := h.Cached()
	if _, isEnabled := p.View.Get(registry.IngressKey); !isEnabled || hasPreviousRelease(p) {
		return &evidence.Report{IsUnneeded: true}, nil
	}
	if _, isAssigned := p.View.Get(registry.AssignmentKey(c.Machine, name)); !isAssigned {
		return nil, api.Conflict("%s: it is not assigned to the calling machine", name)
	}
	in.Probes = min(in.Probes, evidence.ProbesMany)
	found, err := gather(r.Context(), h.sources(p), evidence.Query{InstanceID: c, Request: in})
	p = h.Cached()
	report := Describe(p, c.Unit)
	for _, f := range found {
		report.Add(f)
	}
	switch b, _ := ingressstatus.BackendsOf(p).Get(c.Unit, c.Machine); {
	case len(report.Routes) > 0:
	case b.Unusable:
		report.Missing = "the ingress can't call it: " + b.Why
		report.IsUnreachable = true
	case err != nil:
		report.Missing = fmt.Sprintf("no proxy reports on its routes: %v", err)
	default:
		report.Missing = "no proxy has a route to it yet"
	}
	return &report, nil
}

// source asks one ingress machine.
type source func(context.Context, evidence.Query) (evidence.Findings, error)

// sources are the ingress machines that can be asked. This one is first, if it is among them.
func (h handlers) sources(p *status.Snapshot) (all []source) {
	for _, m := range ingressstatus.Machines(p) {
		switch {
		case m == h.Machine:
			all = slices.Insert(all, 0, h.askProxy)
		case p.Machine(m).Reachable():
			client, err := h.remote.Peer(p, m)
			all = append(all, func(ctx context.Context, q evidence.Query) (evidence.Findings, error) {
				if err != nil {
					return evidence.Findings{}, err
				}
				return rpc.Do(ctx, client, evidence.LocalCall, q)
			})
		}
	}
	return all
}

// gather returns the findings of all proxies that have the run. The first of them to answer is then asked for
// the probes, so that a silent one delays them only by countMax. Without those probes there are no findings.
func gather(ctx context.Context, sources []source, q evidence.Query) ([]evidence.Findings, error) {
	if len(sources) == 0 {
		return nil, errors.New("no ingress machine can be reached")
	}
	found := make([]evidence.Findings, len(sources))
	errs := make([]error, len(sources))
	chooseProber := make(chan struct{}, 1)
	var probeErr error
	var asking sync.WaitGroup
	for i, ask := range sources {
		asking.Go(func() {
			counting := q
			counting.Probes = 0
			found[i], errs[i] = askWithin(ctx, countMax, ask, counting)
			if q.Probes == 0 || len(found[i].Routes) == 0 {
				return
			}
			select {
			case chooseProber <- struct{}{}:
				found[i], probeErr = askWithin(ctx, probeMax, ask, q)
			default:
			}
		})
	}
	asking.Wait()
	if probeErr != nil {
		return nil, probeErr
	}
	return found, cmp.Or(errs...)
}

func askWithin(ctx context.Context, limit time.Duration, ask source, q evidence.Query) (evidence.Findings, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return ask(ctx, q)
}
