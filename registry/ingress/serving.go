package ingress

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// proxyWait is how long a proxy has to answer its own machine.
const proxyWait = 2 * time.Second

// ProxyFault is why an ingress machine serves no visitor; empty: it serves. A fault that lasts
// becomes the value of [registry.FactProxyDown].
type ProxyFault string

// The faults. Readers take one that they don't know for ProxySilent.
const (
	ProxySilent   ProxyFault = "yes"
	ProxyNoRoutes ProxyFault = "no-routes"
)

// portTaken is the format of the fault of a proxy whose port another program has.
const portTaken = "port-%d-taken"

// Fault decides whether an ingress machine serves. Status, DNS records and floating addresses all
// follow this rule.
func (p Proxy) Fault() ProxyFault {
	switch {
	case len(p.Taken) > 0:
		return ProxyFault(fmt.Sprintf(portTaken, p.Taken[0]))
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
	var port uint16
	if _, err := fmt.Sscanf(string(f), portTaken, &port); err == nil {
		return fmt.Sprintf("another program listens on port %d; stop it: ss -ltnp names it", port)
	}
	if f == ProxyNoRoutes {
		return "its proxy has no routes yet; if that lasts, " + seeLog
	}
	return "its proxy does not answer; " + seeLog
}

// Inspect asks this machine's proxy for its status, or finds out who else has its ports.
func (l Local) Inspect(ctx context.Context) Proxy { return l.InspectFor(ctx, l.Ports()) }

// InspectFor is Inspect for the ports that the proxy is to have.
func (l Local) InspectFor(ctx context.Context, wanted registry.IngressPorts) Proxy {
	installed := l.Ports()
	if proxy, exists := l.ask(ctx); exists && installed == wanted {
		return proxy
	}
	var taken []uint16
	for _, port := range wanted.Numbers() {
		if l.Listening(port) {
			taken = append(taken, port)
		}
	}
	// systemd may have opened the ports for the proxy since the first call.
	proxy, exists := l.ask(ctx)
	if !exists {
		return Proxy{Taken: taken}
	}
	own := l.Ports().Numbers()
	proxy.Taken = slices.DeleteFunc(taken, func(port uint16) bool { return slices.Contains(own[:], port) })
	proxy.Moving = installed != wanted
	return proxy
}

// ask counts a proxy that hangs as existing, since systemd holds the ports for it.
func (l Local) ask(ctx context.Context) (proxy Proxy, exists bool) {
	ctx, cancel := context.WithTimeout(ctx, proxyWait)
	defer cancel()
	s, err := rpc.Do(ctx, l.Proxy, StatusCall, api.None{})
	if err != nil {
		return Proxy{}, ctx.Err() != nil
	}
	return Proxy{Status: &s}, true
}
