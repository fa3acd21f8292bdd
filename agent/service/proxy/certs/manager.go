package certs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/dns01"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Config is what a Manager needs.
type Config struct {
	Dir    string       // for the Manager alone; it is made if it is missing
	Client *api.Client  // on the relay
	Log    *slog.Logger // nil: the default logger

	// The ports on which this process answers challenges; zero: those of the ingress.
	HTTPPort, HTTPSPort int
	recheck             time.Duration // zero: recheckTime
	dns01               dns01.Config
}

// Manager has the certificates of a proxy. It is safe for concurrent use.
type Manager struct {
	config Config

	mu      sync.RWMutex
	acme    ingress.ACME
	hosts   map[route.Host]*host
	tabled  bool                  // hosts are those of a table, and not those of the directory
	unsaved map[route.Host][]byte // what to write into the directory; nil: remove the file
	changed chan struct{}         // closed at the next change
}

// host is what is known of one host.
type host struct {
	source             ingress.Source
	clusterCertificate bool
	served

	state    ingress.HostState // without PEM; zero until it was fetched for source
	stale    bool              // state is to be fetched
	fetching bool              // state is being fetched
	fetchAt  time.Time         // when state becomes stale by itself
	stepAt   time.Time         // when state.Next is due
	signedAt time.Time         // when this process last asked for a signature
	ordering bool              // this process holds the lock
	windowAt time.Time         // when to ask the ACME server about renewal
}

// served is a certificate in service.
type served struct {
	certificate     *tls.Certificate // nil: there is none
	begins, expires time.Time
	sum             [sha256.Size]byte // of its PEM
}

// overdue is later than any renewal or warning that a control machine schedules.
func (s served) overdue() time.Time {
	return s.expires.Add(-min(s.expires.Sub(s.begins)/12, 7*24*time.Hour))
}

// New returns a Manager that serves the certificates in the directory. It calls nobody before Run.
func New(config Config) *Manager {
	config.Log = cmp.Or(config.Log, slog.Default())
	config.recheck = cmp.Or(config.recheck, recheckTime)
	m := &Manager{config: config, hosts: map[route.Host]*host{}, unsaved: map[route.Host][]byte{}, changed: make(chan struct{})}
	m.load()
	return m
}

// Update makes the table's hosts those that have certificates. It does no I/O.
func (m *Manager) Update(t *ingress.Table) {
	m.mu.Lock()
	defer m.mu.Unlock()
	news := m.acme != t.ACME
	next := make(map[route.Host]*host, len(t.Hosts))
	for _, routed := range t.CertifiedHosts() {
		h, known := m.hosts[routed.Name]
		if !known {
			h = &host{}
		}
		source := t.SourceOf(routed)
		switched := h.source != source || h.clusterCertificate != routed.ClusterCertificate
		if !known || !m.tabled || switched {
			h.source, h.clusterCertificate = source, routed.ClusterCertificate
			h.state, h.stale, news = ingress.HostState{}, true, true
		}
		next[routed.Name] = h
	}
	for name := range m.hosts {
		if next[name] == nil {
			m.unsaved[name], news = nil, true
		}
	}
	if m.acme, m.hosts, m.tabled = t.ACME, next, true; news {
		m.announce()
	}
}

// announce wakes all who wait for a change. The caller holds mu.
func (m *Manager) announce() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// edit changes a host, if it is still routed.
func (m *Manager) edit(name route.Host, change func(*host)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if h := m.hosts[name]; h != nil {
		change(h)
		m.announce()
	}
}

// Problems says for each host why its certificate is missing, or is not renewed. A certificate
// that is on its way is no problem.
func (m *Manager) Problems() map[route.Host]string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	problems := map[route.Host]string{}
	for name, h := range m.hosts {
		switch {
		case h.state.Problem != "" && !h.state.Pending:
			problems[name] = h.state.Problem
		case h.certificate == nil:
		case time.Now().After(h.expires):
			problems[name] = "its certificate has expired; see clusterctl routes"
		case time.Now().After(h.overdue()):
			problems[name] = "its certificate expires soon, and this machine has got no new one; see clusterctl routes"
		}
	}
	return problems
}

// Expiries says when each certificate in service expires.
func (m *Manager) Expiries() map[route.Host]time.Time {
	m.mu.RLock()
	defer m.mu.RUnlock()
	expiries := make(map[route.Host]time.Time, len(m.hosts))
	for name, h := range m.hosts {
		if h.certificate != nil {
			expiries[name] = h.expires
		}
	}
	return expiries
}

// Run fetches, orders and renews certificates until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var running sync.WaitGroup
	o := &orderer{Manager: m, running: &running}
	running.Go(func() { m.followChanges(ctx) })
	running.Go(func() { m.repeat(ctx, "certificates not fetched", m.fetch) })
	running.Go(func() { m.repeat(ctx, "certificates not signed", m.sign) })
	running.Go(func() { m.repeat(ctx, "certificate not ordered", o.startOrder) })
	running.Go(func() { m.repeat(ctx, "renewal window not stored", o.askWindows) })
	running.Go(func() { m.repeat(ctx, "certificates not saved", m.save) })
	running.Wait()
}

// errLater makes a pass pause like one that has failed, but is not logged.
type errLater struct{}

func (errLater) Error() string { return "not yet" }

// idle is what a pass returns if only a change can give it work.
const idle = time.Hour

// repeat runs a pass after each change, and after the time that it returns. It backs off while the pass fails.
func (m *Manager) repeat(ctx context.Context, failure string, pass func(context.Context) (time.Duration, error)) {
	var pauses backoff.Backoff
	for failing := false; ctx.Err() == nil; {
		m.mu.RLock()
		changed := m.changed
		m.mu.RUnlock()
		wait, err := pass(ctx)
		if err != nil {
			if !failing && err != (errLater{}) && ctx.Err() == nil {
				m.config.Log.Warn(failure, "error", err)
				failing = true
			}
			pauses.Wait(ctx)
			continue
		}
		pauses.Reset()
		failing = false
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// due returns up to most hosts whose time has come, and how long it is until the next one's.
// The hosts come in random order, so that machines begin with different ones.
func (m *Manager) due(most int, at func(*host) (time.Time, bool)) (names []route.Host, wait time.Duration) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	now, wait := time.Now(), idle
	for name, h := range m.hosts {
		switch when, ok := at(h); {
		case !ok:
		case when.After(now):
			wait = min(wait, when.Sub(now))
		case len(names) == most:
			return names, 0
		default:
			names = append(names, name)
		}
	}
	return names, wait
}

// dueFor is due for a step. A state that is being fetched again decides nothing.
func (m *Manager) dueFor(most int, step ingress.Step) ([]route.Host, time.Duration) {
	return m.due(most, func(h *host) (time.Time, bool) {
		isKnown := !h.stale && !h.fetching
		isBusy := h.state.Locked || h.ordering
		return h.stepAt, h.state.Next.Kind() == step && isKnown && !isBusy
	})
}
