package certs

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// callWait bounds a call on the relay.
	callWait = 20 * time.Second
	// spreadMax is over how long the machines spread a step that all of them see coming.
	spreadMax = time.Minute
	// recheckTime is how old a state may get. No record changes when a clock is corrected, or when
	// a machine wakes up, whose timers have stood still.
	recheckTime = time.Hour
	// signPause is the least time between two renewals by the cluster's own authority. Control
	// machines whose clocks are months apart each find the other's certificate due.
	signPause = time.Minute
	// skewMax is how far this machine's clock may be behind that of an authority.
	skewMax = time.Hour
)

// call makes a call on the relay.
func call[In, Out any](ctx context.Context, m *Manager, c rpc.Call[In, Out], in In) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	return rpc.Do(ctx, m.config.Client, c, in)
}

// followChanges marks the hosts whose states change, and all of them at each new connection.
func (m *Manager) followChanges(ctx context.Context) {
	var pauses backoff.Backoff
	for ; ctx.Err() == nil; pauses.Wait(ctx) {
		for news, err := range rpc.Lines(ctx, m.config.Client, ingress.ChangesCall, api.None{}, "follow certificates") {
			if err != nil {
				m.config.Log.Debug("certificates not followed", "error", err)
				break
			}
			if pauses.Reset(); len(news.Hosts) > 0 {
				m.markStale(news.Hosts...)
				continue
			}
			m.mu.Lock()
			for _, h := range m.hosts {
				h.stale = m.tabled
			}
			m.announce()
			m.mu.Unlock()
		}
	}
}

func (m *Manager) markStale(names ...route.Host) {
	for _, name := range names {
		m.edit(name, func(h *host) { h.stale = m.tabled })
	}
}

// fetch brings some stale states up to date. A failure changes no state.
func (m *Manager) fetch(ctx context.Context) (time.Duration, error) {
	names, wait := m.due(ingress.BatchMax, func(h *host) (time.Time, bool) {
		if h.stale {
			return time.Time{}, true
		}
		return h.fetchAt, m.tabled
	})
	if len(names) == 0 {
		return wait, nil
	}
	for _, name := range names { // before the call, so that a change during it marks them again
		m.edit(name, func(h *host) { h.stale, h.fetching = false, true })
	}
	defer func(all []route.Host) {
		for _, name := range all {
			m.edit(name, func(h *host) { h.fetching = false })
		}
	}(slices.Clone(names))
	answer, err := call(ctx, m, ingress.FetchCall, ingress.HostNames{Hosts: names})
	if err != nil {
		m.markStale(names...)
		return 0, err
	}
	for _, state := range answer.States {
		if m.accept(state) {
			names = slices.DeleteFunc(names, func(name route.Host) bool { return name == state.Host })
		}
	}
	for _, name := range names { // our table and the control machine's differ just now
		m.edit(name, func(h *host) { h.state.Next, h.fetchAt = ingress.StepFetch, time.Now().Add(time.Second) })
	}
	return 0, nil
}

// accept takes a state over, if it is for the source that our table names.
func (m *Manager) accept(state ingress.HostState) (ok bool) {
	m.serve(state.Host, []byte(state.PEM))
	state.PEM = ""
	m.edit(state.Host, func(h *host) {
		if ok = h.source == state.Source && h.clusterCertificate == state.ClusterCertificate; !ok {
			return
		}
		if state.Problem != h.state.Problem && state.Problem != "" && !state.Pending {
			m.config.Log.Warn("certificate needs attention", "host", state.Host, "reason", state.Problem)
		}
		now := time.Now()
		if state.Next == ingress.StepSign && state.Current {
			state.In = max(state.In, h.signedAt.Add(signPause).Sub(now))
		}
		h.state, h.stepAt, h.fetchAt = state, now.Add(state.In+backoff.Random(min(state.In/20, spreadMax))), now.Add(m.config.recheck)
		if state.Next == ingress.StepFetch && h.stepAt.Before(h.fetchAt) {
			h.fetchAt = h.stepAt
		}
	})
	return ok
}

// serve puts a certificate into service. It never replaces one by none, by an expired one, which
// a registry may have after a restore, or by one of the future, which a wrong clock has made.
func (m *Manager) serve(name route.Host, text []byte) {
	sum := sha256.Sum256(text)
	m.mu.RLock()
	h := m.hosts[name]
	same := h == nil || h.sum == sum
	m.mu.RUnlock()
	if same || len(text) == 0 {
		return
	}
	next, err := parse(text)
	if err != nil {
		m.config.Log.Warn("certificate not readable", "host", name, "error", err)
		return
	}
	m.edit(name, func(h *host) {
		now := time.Now()
		expired := now.After(next.expires) && !next.expires.After(h.expires)
		early := now.Add(skewMax).Before(next.begins) && now.After(h.begins) && now.Before(h.expires)
		if !expired && !early {
			h.served, h.windowAt, m.unsaved[name] = next, time.Time{}, text
			m.config.Log.Info("certificate in service", "host", name, "expires", next.expires)
		}
	})
}

// parse drops the parsed leaf, which is larger than the rest and which a server does not need.
func parse(text []byte) (served, error) {
	certificate, err := tls.X509KeyPair(text, text)
	if err != nil {
		return served{}, err
	}
	leaf := certificate.Leaf
	certificate.Leaf = nil
	return served{&certificate, leaf.NotBefore, leaf.NotAfter, sha256.Sum256(text)}, nil
}

// sign has the cluster's own authority issue some of the certificates that are due.
func (m *Manager) sign(ctx context.Context) (time.Duration, error) {
	names, wait := m.dueFor(ingress.BatchMax, ingress.StepSign)
	if len(names) == 0 {
		return wait, nil
	}
	_, err := call(ctx, m, ingress.SignCall, ingress.HostNames{Hosts: names})
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		m.edit(name, func(h *host) { h.stale, h.signedAt = true, time.Now() })
	}
	return 0, nil
}
