package certs

import (
	"context"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// ordersEach is how many orders one machine has under way at once.
	ordersEach = 4
	orderWait  = 3 * time.Minute
	// How often the ACME server is asked when to renew a certificate, unless it says so itself.
	windowTime, windowTimeMin, windowTimeMax = 6 * time.Hour, time.Minute, 24 * time.Hour
	windowPause                              = 100 * time.Millisecond
)

// orderer is the part of a Manager that speaks to the ACME server.
type orderer struct {
	*Manager
	running *sync.WaitGroup
	orders  atomic.Int32 // under way

	issuerMu sync.Mutex
	issuer   *issuer // nil until it is needed
}

// attempt is one order for a host.
type attempt struct {
	host     route.Host
	replaces *x509.Certificate // nil: the order names no certificate
	access   ingress.DNSAccess // zero: the challenge comes to the ports
}

// current returns the issuer of the table's ACME server; nil if the table names none.
func (o *orderer) current() *issuer {
	o.issuerMu.Lock()
	defer o.issuerMu.Unlock()
	o.mu.RLock()
	settings := o.acme
	o.mu.RUnlock()
	if o.issuer == nil || o.issuer.settings != settings {
		o.issuer = newIssuer(o.Manager, settings)
	}
	return o.issuer
}

// startOrder takes the lock of a host whose order is due, and leaves the order running.
func (o *orderer) startOrder(ctx context.Context) (time.Duration, error) {
	names, wait := o.dueFor(1, ingress.StepOrder)
	if len(names) == 0 || o.orders.Load() >= ordersEach {
		return max(wait, time.Second), nil
	}
	name, issuer := names[0], o.current()
	if issuer == nil {
		return 0, errLater{}
	}
	lock, err := o.tryLock(ctx, string(name))
	if err != nil {
		return 0, err
	}
	if lock == nil {
		o.markStale(name)
		return 0, errLater{}
	}
	a := attempt{host: name}
	o.edit(name, func(h *host) {
		a.access = h.state.Source.DNS
		// A failed order may count as the replacement, so the next one does not name the certificate.
		if h.ordering = true; h.state.Current && h.state.Failures%2 == 0 && time.Now().Before(h.expires) {
			a.replaces = h.leaf()
		}
	})
	o.orders.Add(1)
	o.running.Go(func() {
		o.order(ctx, issuer, a, lock)
		lock.release(ctx)
		o.orders.Add(-1)
		o.edit(name, func(h *host) { h.ordering, h.stale = false, true })
	})
	return 0, nil
}

func (h *host) leaf() *x509.Certificate {
	leaf, _ := x509.ParseCertificate(h.certificate.Certificate[0]) // it was parsed before
	return leaf
}

// order makes one attempt, and stores its outcome. An order goes on when its lock is lost: the
// server may have counted the certificate already.
func (o *orderer) order(ctx context.Context, issuer *issuer, a attempt, lock *lock) {
	name := a.host
	o.config.Log.Info("certificate ordered", "host", name, "directory", issuer.settings.Directory)
	outcome := o.obtain(ctx, issuer, a)
	if outcome.PEM == "" && (ctx.Err() != nil || lock.lost.Load()) {
		return // that is no fault of the host's
	}
	var pauses backoff.Backoff
	for {
		// A proxy that is stopping still makes one try.
		_, err := call(context.WithoutCancel(ctx), o.Manager, rpc.At(ingress.OutcomeCall, string(name)), outcome)
		if err == nil {
			return
		}
		if ctx.Err() != nil || api.ExitCode(err) == api.ExitUsage {
			o.config.Log.Warn("outcome of order not stored", "host", name, "error", err)
			return
		}
		o.serve(name, []byte(outcome.PEM))
		pauses.Wait(ctx)
	}
}

func (o *orderer) obtain(ctx context.Context, issuer *issuer, a attempt) ingress.Outcome {
	if a.access.Provider != "" {
		return o.obtainByDNS(ctx, issuer, a)
	}
	ctx, cancel := context.WithTimeout(ctx, orderWait)
	defer cancel()
	return issuer.obtain(ctx, a.host, a.replaces)
}

// askWindows asks the ACME server when to renew some certificates, if this is the machine that does so.
func (o *orderer) askWindows(ctx context.Context) (time.Duration, error) {
	names, wait := o.due(ingress.BatchMax, func(h *host) (time.Time, bool) {
		return h.windowAt, h.state.Next.Kind() == ingress.StepOrder && h.state.Current && h.certificate != nil
	})
	if len(names) == 0 {
		return wait, nil
	}
	role, err := call(ctx, o.Manager, ingress.FetchCall, ingress.HostNames{})
	if err != nil {
		return 0, err
	}
	issuer := o.current()
	for _, name := range names {
		var leaf *x509.Certificate
		o.edit(name, func(h *host) {
			if h.windowAt = time.Now().Add(idle); h.certificate != nil {
				leaf = h.leaf()
			}
		})
		if !role.AsksWindows || issuer == nil || leaf == nil || !backoff.Sleep(ctx, windowPause) {
			continue
		}
		window, again, err := issuer.window(ctx, leaf)
		if err != nil { // the certificate's lifetime decides meanwhile
			o.config.Log.Debug("renewal window not known", "host", name, "error", err)
			continue
		}
		if _, err := call(ctx, o.Manager, rpc.At(ingress.WindowCall, string(name)), window); err != nil {
			return 0, err
		}
		o.edit(name, func(h *host) {
			if h.expires.Equal(leaf.NotAfter) {
				h.windowAt = time.Now().Add(again)
			}
		})
	}
	return 0, nil
}
