package setup

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// portsQuery is the format of the parameter ports of [ingress.LocalProxyCall].
const portsQuery = "%d,%d"

// setLocalPorts needs the record's addresses. nil keeps its ports.
func setLocalPorts(r *registry.Ingress, ports []uint16) error {
	switch {
	case ports == nil:
	case len(ports) == 0:
		r.LocalPorts = nil
	case len(ports) != 2 || ports[0] == ports[1] || slices.Min(ports) < 1024:
		return api.BadRequest("local ports %v: give two different ports above 1023, for HTTP and HTTPS, as in 7080,7443", ports)
	default:
		r.LocalPorts = []uint32{uint32(ports[0]), uint32(ports[1])}
	}
	if r.Ports().IsLocal() && len(r.Addresses) > 0 {
		return api.BadRequest("a floating address can't follow the health of another web server; clear --address= or --local-ports=")
	}
	return nil
}

func localPortsOf(r *registry.Ingress) []uint16 {
	if ports := r.Ports(); ports.IsLocal() {
		return ports[:]
	}
	return nil
}

func untrustedFront(s ingress.Settings) (warnings []string) {
	hasLoopback := func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr("127.0.0.1")) }
	if len(s.LocalPorts) == 0 || slices.ContainsFunc(s.TrustedProxies, hasLoopback) {
		return nil
	}
	return []string{"the web server in front is not trusted, so all visitors have its address, and the HTTP port only redirects; see clusterctl help cdn"}
}

func (h handlers) localProxy(r *handler.Request, _ api.None) (*ingress.Proxy, error) {
	var ports registry.IngressPorts
	if text := r.URL.Query().Get("ports"); text != "" {
		if _, err := fmt.Sscanf(text, portsQuery, &ports[0], &ports[1]); err != nil {
			return nil, api.BadRequest("ports %q: write two, as in 7080,7443", text)
		}
	}
	proxy, err := h.proxyHere(r.Context(), ports)
	return &proxy, err
}
