package certs

import (
	"context"
	"crypto/x509"

	"github.com/mholt/acmez/v3/acme"

	"github.com/clusterd/clusterd/agent/service/proxy/dns01"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// dnsOrderWait leaves time to make a record, and to wait for it in vain.
const dnsOrderWait = orderWait + dns01.CallMax + dns01.PropagationMax

// obtainByDNS makes one attempt by DNS-01. The caller holds the host's lock.
func (o *orderer) obtainByDNS(ctx context.Context, issuer *issuer, a attempt) ingress.Outcome {
	ctx, cancel := context.WithTimeout(ctx, dnsOrderWait)
	defer cancel()
	failed := ingress.Outcome{Directory: issuer.settings.Directory, DNS: a.access}
	order, err := call(ctx, o.Manager, rpc.At(ingress.DNSOrderCall, string(a.host)), api.None{})
	if err != nil {
		failed.Problem = "the order did not finish: " + err.Error()
		return failed
	}
	failed.DNS = order.Access
	remember := func(ctx context.Context, records []ingress.TXTRecord) error {
		_, err := call(ctx, o.Manager, rpc.At(ingress.TXTRecordsCall, string(a.host)), ingress.TXTRecords{Records: records})
		return err
	}
	solver, err := dns01.Begin(ctx, o.config.dns01,
		dns01.Order{DNSOrder: order, Host: a.host, Log: o.config.Log, Remember: remember})
	if err != nil {
		failed.Problem = err.Error()
		return failed
	}
	outcome := issuer.obtainWith(ctx, solver, a.host, a.replaces)
	if outcome.PEM == "" && solver.Failure() != nil {
		failed.Problem = solver.Failure().Error()
		return failed
	}
	outcome.DNS = order.Access
	return outcome
}

func (i *issuer) obtainWith(
	ctx context.Context, solver *dns01.Solver, name route.Host, replaces *x509.Certificate,
) ingress.Outcome {
	return i.byDNS.obtain(context.WithValue(ctx, orderSolver{}, solver), name, replaces)
}

// orderSolver passes each challenge to the solver in its order's context, under this type as the key.
// certmagic has one solver for all orders, and each of ours has credentials and records of its own.
type orderSolver struct{}

func (key orderSolver) in(ctx context.Context) *dns01.Solver { return ctx.Value(key).(*dns01.Solver) }

func (key orderSolver) Present(ctx context.Context, c acme.Challenge) error {
	return key.in(ctx).Present(ctx, c)
}

func (key orderSolver) Wait(ctx context.Context, c acme.Challenge) error {
	return key.in(ctx).Wait(ctx, c)
}

func (key orderSolver) CleanUp(ctx context.Context, c acme.Challenge) error {
	return key.in(ctx).CleanUp(ctx, c)
}
