package trust

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	asksMax   = 64               // machines at once
	askOneMax = 30 * time.Second // a machine waits 20 s for image registries
	askAllMax = 50 * time.Second // a client waits for a minute
)

type handlers struct {
	*control.Env
	writer *control.Writer
	remote *control.Remote
	try    calls.TrustTrier
}

// Routes returns the calls about rules for signatures. try is nil if this machine runs no units.
func Routes(e *control.Env, w *control.Writer, remote *control.Remote, try calls.TrustTrier) []handler.Route {
	h := handlers{e, w, remote, try}
	return []handler.Route{
		handler.JSON(rpc.Of(api.TrustRulesCall), h.list),
		handler.JSON(rpc.Of(api.ChangeTrustCall), h.change),
		handler.JSON(calls.LocalTryTrustCall, func(r *handler.Request, in api.TrustRules) (*api.TrustFindings, error) {
			refused, err := h.tryHere(r.Context(), in.Rules)
			return &api.TrustFindings{Refused: refused}, err
		}),
	}
}

func (h handlers) list(r *handler.Request, _ api.None) (*api.TrustRules, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	t, err := read(p.View)
	return &api.TrustRules{Rules: t.List()}, err
}

func (h handlers) change(r *handler.Request, c api.TrustChange) (*api.TrustResult, error) {
	var result api.TrustResult
	var after *registry.ImageTrust
	var seen *status.Snapshot
	plan := func(p *status.Snapshot) (_ []registry.Precondition, _ []registry.Op, err error) {
		if after, err = read(p.View); err != nil {
			return nil, nil, err
		}
		if result, err = apply(after, c); err != nil {
			return nil, nil, err
		}
		if seen = p; c.DryRun || !result.Changed {
			return nil, nil, errNoWrite
		}
		after.ChangedUnixMs = max(after.ChangedUnixMs+1, p.Now.UnixMilli())
		return []registry.Precondition{p.View.Unchanged(registry.ImageTrustKey)}, []registry.Op{{Key: registry.ImageTrustKey, Value: registry.Encode(after)}}, nil
	}
	switch _, err := h.writer.Update(r.Context(), plan); {
	case errors.Is(err, errNoWrite):
		r.Audit.Skip = true
	case err != nil:
		return nil, err
	case c.Add != nil:
		added := after.List()[len(after.Rules)-1].Signer
		r.Audit.Add("pattern", result.Pattern, "added", added.ShortID(), "signer", added.String())
	default:
		r.Audit.Add("pattern", result.Pattern, "removed", c.Remove)
	}
	if c.DryRun && result.Signers > 0 {
		result.TrustFindings = h.askAll(r.Context(), seen, after.List())
	}
	return &result, nil
}

// errNoWrite ends an update that has nothing to write.
var errNoWrite = errors.New("nothing to write")

// askAll asks each machine which of its running units the rules would refuse.
func (h handlers) askAll(ctx context.Context, p *status.Snapshot, rules []run.TrustRule) (all api.TrustFindings) {
	ctx, cancel := context.WithTimeout(ctx, askAllMax)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex // guards all
	slots := make(chan struct{}, asksMax)
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		name := p.Called(m)
		ask := h.trier(p, m)
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, askOneMax)
			defer cancel()
			refused, err := ask(ctx, rules)
			mu.Lock()
			defer mu.Unlock()
			for _, u := range refused {
				u.Machine = name
				all.Refused = append(all.Refused, u)
			}
			if err != nil {
				all.Unchecked = append(all.Unchecked, unchecked(name, err))
			}
		})
	}
	asking.Wait()
	slices.SortFunc(all.Refused, func(a, b api.RefusedUnit) int {
		return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Machine, b.Machine), cmp.Compare(a.Why, b.Why))
	})
	slices.SortFunc(all.Unchecked, func(a, b api.UncheckedMachine) int { return cmp.Compare(a.Machine, b.Machine) })
	return all
}

func unchecked(machine string, err error) api.UncheckedMachine {
	if errors.Is(err, context.DeadlineExceeded) {
		return api.UncheckedMachine{Machine: machine, Why: "it did not answer in time"}
	}
	return api.UncheckedMachine{Machine: machine, Why: err.Error()}
}

func (h handlers) trier(p *status.Snapshot, m registry.MachineID) calls.TrustTrier {
	if m == h.Machine {
		return h.tryHere
	}
	client, err := h.remote.Peer(p, m)
	if info := p.Machine(m); !info.Reachable() {
		err = errors.New("it is " + info.State)
	}
	return func(ctx context.Context, rules []run.TrustRule) ([]api.RefusedUnit, error) {
		if err != nil {
			return nil, err
		}
		found, err := rpc.Do(ctx, client, calls.LocalTryTrustCall, api.TrustRules{Rules: rules})
		return found.Refused, err
	}
}

func (h handlers) tryHere(ctx context.Context, rules []run.TrustRule) ([]api.RefusedUnit, error) {
	if h.try == nil {
		return nil, control.RunsNothing()
	}
	return h.try(ctx, rules)
}
