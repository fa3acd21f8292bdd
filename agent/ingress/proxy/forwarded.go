package proxy

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// caller is where a request came from.
type caller struct {
	peer    netip.Addr // of the connection
	trusted bool       // the peer is one of TrustedProxies
	client  netip.Addr // the first hop that no trusted proxy vouches for
	https   bool
	hops    []string // before the peer, the client's end first
}

func (p *Proxy) trusts(addr netip.Addr) bool { return p.routing.Load().trusts(addr) }

func (r *routing) callerOf(in *http.Request, peer netip.Addr) caller {
	c := caller{peer: peer, trusted: r.trusts(peer), client: peer, https: in.TLS != nil}
	if !c.trusted {
		return c
	}
	protos := elements(in.Header["X-Forwarded-Proto"])
	if len(protos) == 0 {
		protos = parameters(in.Header["Forwarded"], "proto")
	}
	if len(protos) > 0 {
		c.https = strings.EqualFold(protos[0], "https") || strings.EqualFold(protos[0], "wss")
	}
	if c.hops = elements(in.Header["X-Forwarded-For"]); len(c.hops) == 0 {
		c.hops = parameters(in.Header["Forwarded"], "for")
	}
	if len(c.hops) == 0 {
		c.hops = elements(in.Header["X-Real-Ip"])
	}
	for _, hop := range slices.Backward(c.hops) {
		addr, ok := parseHop(hop)
		if !ok || !r.trusts(c.client) {
			break
		}
		c.client = addr
	}
	return c
}

// parseHop reads an address, which may have brackets and a port.
func parseHop(hop string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(strings.Trim(hop, "[]"))
	if err != nil {
		withPort, _ := netip.ParseAddrPort(hop)
		addr = withPort.Addr()
	}
	return addr.Unmap().WithZone(""), addr.IsValid()
}

// elements splits a header's lines at commas.
func elements(lines []string) (all []string) {
	for _, line := range lines {
		for element := range strings.SplitSeq(line, ",") {
			if element = strings.TrimSpace(element); element != "" {
				all = append(all, element)
			}
		}
	}
	return all
}

// parameters returns the values of one parameter of a Forwarded header (RFC 7239).
func parameters(lines []string, name string) (values []string) {
	for _, element := range elements(lines) {
		for pair := range strings.SplitSeq(element, ";") {
			if key, value, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(key, name) {
				values = append(values, strings.Trim(value, `"`))
			}
		}
	}
	return values
}

// setHeaders replaces the forwarding headers in out. CGI and its heirs read an underscore as a dash.
// A trusted proxy may pass such a spelling on unchecked, so it is dropped from everybody.
func (c caller) setHeaders(out http.Header, in *http.Request) {
	for name := range out {
		dashed := strings.ReplaceAll(name, "_", "-")
		if isForwarding(http.CanonicalHeaderKey(dashed)) && (!c.trusted || dashed != name) {
			delete(out, name)
		}
	}
	peer := c.peer.String()
	values := []string{peer, peer, "http", in.Host} // one allocation for all
	if c.https {
		values[2] = "https"
	}
	if c.trusted {
		values[0], values[1] = strings.Join(append(slices.Clip(c.hops), peer), ", "), c.client.String()
		if hosts := elements(in.Header["X-Forwarded-Host"]); len(hosts) > 0 {
			values[3] = hosts[0]
		}
		if earlier := in.Header["Forwarded"]; len(earlier) > 0 {
			if c.peer.Is6() {
				peer = `"[` + peer + `]"`
			}
			out["Forwarded"] = []string{strings.Join(earlier, ", ") + ", for=" + peer}
		}
	}
	for i, name := range [...]string{"X-Forwarded-For", "X-Real-Ip", "X-Forwarded-Proto", "X-Forwarded-Host"} {
		out[name] = values[i : i+1 : i+1]
	}
}

func isForwarding(name string) bool {
	switch name {
	case "Forwarded", "X-Forwarded", "X-Real-Ip", "X-Client-Ip", "Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip":
		return true
	}
	return strings.HasPrefix(name, "X-Forwarded-")
}
