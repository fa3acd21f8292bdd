package certificates

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Handlers answer the calls about certificates.
type Handlers struct {
	*control.Env
	*control.Writer
	Watcher registry.Watcher
	// Authority is the one that admits machines. Only the sealing key is taken from it.
	Authority *pki.Authority
	// Table returns the present routes.
	Table func(context.Context) (*ingress.Table, error)
}

// Routes are the calls for people.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{
		handler.JSON(ingress.AuthorityCall, h.showAuthority),
		handler.JSON(ingress.LimitAuthorityCall, h.limitAuthority),
		handler.JSON(ingress.ReplaceAuthorityCall, h.replaceAuthority),
		handler.JSON(ingress.RetryCall, h.retry),
	}
}

// ProxyRoutes hand out keys, and do not check the caller: serve them only to ingress machines.
func (h Handlers) ProxyRoutes() []handler.Route {
	return []handler.Route{
		handler.Raw(ingress.ChangesCall, h.changes),
		handler.JSON(ingress.FetchCall, h.fetch),
		handler.Action(ingress.SignCall, h.sign),
		handler.JSON(ingress.LockCall, h.lock),
		handler.Action(ingress.UnlockCall, h.unlock),
		handler.Action(ingress.ChallengeCall, h.challenge),
		handler.JSON(ingress.DNSOrderCall, h.dnsOrder),
		handler.Action(ingress.TXTRecordsCall, h.storeTXTRecords),
		handler.Action(ingress.OutcomeCall, h.outcome),
		handler.Action(ingress.WindowCall, h.window),
		handler.JSON(ingress.LoadAccountCall, h.loadAccount),
		handler.Action(ingress.StoreAccountCall, h.storeAccount),
	}
}

// read returns a Reader of the cluster as it is now. The table comes first, so that the view has
// the secrets that it names.
func (h Handlers) read(ctx context.Context) (*Reader, error) {
	table, err := h.Table(ctx)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	r := NewReader(p.View, h.Authority, table, p.Now)
	return r, r.boxErr
}

// plan returns a transaction, which may be empty.
type plan func(*Reader) ([]registry.Precondition, []registry.Op, error)

// update carries out a plan, and makes it again if the registry has changed meanwhile.
func (h Handlers) update(ctx context.Context, p plan) error {
	for try := 1; ; try++ {
		r, err := h.read(ctx)
		if err != nil {
			return err
		}
		preconditions, ops, err := p(r)
		if err != nil || len(ops) == 0 {
			return err
		}
		_, err = h.Commit(ctx, preconditions, ops)
		if !errors.Is(err, registry.ErrPrecondition) || !control.MayRetry(ctx, try) {
			return err
		}
	}
}

func callerOf(r *handler.Request) registry.MachineID { return registry.MachineID(r.Caller.ID.Name) }

func checkBatch(names ingress.HostNames) error {
	if len(names.Hosts) > ingress.BatchMax {
		return api.BadRequest("%d hosts are named; name at most %d in one call", len(names.Hosts), ingress.BatchMax)
	}
	return nil
}

func (h Handlers) fetch(r *handler.Request, names ingress.HostNames) (*ingress.HostStates, error) {
	if err := checkBatch(names); err != nil {
		return nil, err
	}
	reader, err := h.read(r.Context())
	if err != nil {
		return nil, err
	}
	out := &ingress.HostStates{AsksWindows: reader.table.ACME.Directory != "" && firstIngressMachine(reader.view) == callerOf(r)}
	for _, name := range names.Hosts {
		if host, ok := reader.find(name); ok {
			out.States = append(out.States, reader.state(host))
		}
	}
	return out, nil
}

// firstIngressMachine chooses one of the live ingress machines, without a write.
func firstIngressMachine(view registry.View) registry.MachineID {
	settings := registry.Lookup[registry.Ingress](view, registry.IngressKey)
	for id := range registry.Under[registry.MachineID](view, registry.AlivePrefix) {
		m := registry.Lookup[registry.Machine](view, registry.MachineKey(id))
		metadata := registry.EffectiveMetadata(m, registry.Lookup[registry.Settings](view, registry.SettingsKey(id)))
		if settings.Selects(id, m, metadata) {
			return id
		}
	}
	return ""
}

func (h Handlers) changes(r *handler.Request) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	return r.Follow(func(ctx context.Context, out io.Writer) error {
		return cmp.Or(h.streamChanges(ctx, p, out), handler.CutShort(ctx))
	})
}

// streamChanges also sweeps, so that a cluster without proxies pays nothing for that.
func (h Handlers) streamChanges(ctx context.Context, p *status.Snapshot, out io.Writer) error {
	changes := h.Watcher.Watch(ctx, registry.Prefix(registry.CertificatesPrefix), p.View.Revision())
	beat, sweep := time.NewTicker(h.Heartbeat), time.NewTimer(backoff.Random(sweepTime))
	defer beat.Stop()
	defer sweep.Stop()
	lines := json.NewEncoder(out)
	err := lines.Encode(ingress.HostNames{})
	for err == nil {
		select {
		case <-beat.C:
			_, err = io.WriteString(out, "\n")
		case <-sweep.C:
			sweep.Reset(sweepTime)
			if err := h.update(ctx, planSweep); err != nil {
				h.Log.Debug("old certificates not removed", "error", err)
			}
		case news := <-changes:
			if ctx.Err() != nil {
				return nil
			}
			var names ingress.HostNames
			for _, e := range news.Events {
				if host, ok := hostOf(e.Key); ok {
					names.Hosts = append(names.Hosts, host)
				}
			}
			names.Hosts, err = h.withSharers(ctx, names.Hosts)
			if err = cmp.Or(news.Err, err); len(names.Hosts) > 0 {
				err = cmp.Or(err, lines.Encode(names))
			}
			if slices.ContainsFunc(news.Events, func(e registry.Event) bool { return e.Key == signing.LimitKey }) {
				err = cmp.Or(err, lines.Encode(ingress.HostNames{})) // any host may have changed
			}
		}
	}
	return err
}
