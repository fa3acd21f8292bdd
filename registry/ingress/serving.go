package ingress

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// proxyWait is how long a proxy has to answer its own machine.
const proxyWait = 2 * time.Second

// ProxyFault is why an ingress machine serves no visitor; empty: it serves. A fault that lasts
// becomes the value of [registry.FactProxyDown].
type ProxyFault string

// The faults. Readers take one that they don't know for ProxySilent.
const (
	ProxySilent    ProxyFault = "yes" // the only value before 0.5
	ProxyNoRoutes  ProxyFault = "no-routes"
	HTTPPortTaken  ProxyFault = "port-80-taken"
	HTTPSPortTaken ProxyFault = "port-443-taken"
)

// Fault decides whether an ingress machine serves. Status, DNS records and floating addresses all
// follow this rule.
func (p Proxy) Fault() ProxyFault {
	switch {
	case len(p.Taken) > 0 && p.Taken[0] == HTTPPort:
		return HTTPPortTaken
	case len(p.Taken) > 0:
		return HTTPSPortTaken
	case p.Status == nil:
		return ProxySilent
	case p.Status.Revision == 0:
		return ProxyNoRoutes
	}
	return ""
}

// FaultOf returns the lasting fault that a machine has reported.
func FaultOf(m *registry.Machine) ProxyFault { return ProxyFault(m.GetFacts()[registry.FactProxyDown]) }

// Explain puts the fault of a machine in words. The fix follows a semicolon.
func (f ProxyFault) Explain(host string) string {
	seeLog := "see clusterctl shell " + host + " journalctl -u 'clusterd-ingress*'"
	switch f {
	case HTTPPortTaken:
		return "another program listens on port 80; stop it: ss -ltnp names it"
	case HTTPSPortTaken:
		return "another program listens on port 443; stop it: ss -ltnp names it"
	case ProxyNoRoutes:
		return "its proxy has no routes yet; if that lasts, " + seeLog
	}
	return "its proxy does not answer; " + seeLog
}

// Inspect asks this machine's proxy for its status, or finds out who else has its ports.
func (l Local) Inspect(ctx context.Context) Proxy {
	if proxy, exists := l.ask(ctx); exists {
		return proxy
	}
	var taken []uint16
	for _, port := range []uint16{HTTPPort, HTTPSPort} {
		if l.Listening(port) {
			taken = append(taken, port)
		}
	}
	// systemd may have opened the ports for the proxy since the first call.
	if proxy, exists := l.ask(ctx); exists {
		return proxy
	}
	return Proxy{Taken: taken}
}

// ask counts a proxy that hangs as existing, since systemd holds the ports for it.
func (l Local) ask(ctx context.Context) (proxy Proxy, exists bool) {
	ctx, cancel := context.WithTimeout(ctx, proxyWait)
	defer cancel()
	s, err := StatusCall.Do(ctx, l.Proxy, api.None{})
	if err != nil {
		return Proxy{}, ctx.Err() != nil
	}
	return Proxy{Status: &s}, true
}
