package proxy

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/clients"
	"github.com/clusterd/clusterd/registry/ingress"
)

// caller is where a request came from.
type caller struct {
	peer    netip.Addr // of the connection, or from its PROXY header
	trusted bool       // the peer is one of TrustedProxies
	client  netip.Addr // the first hop that no trusted proxy vouches for
	unknown bool       // client is a proxy that could not name its caller
	https   bool
	hops    []string // before the peer, the client's end first

	table *ingress.Table // with conn, for origin
	conn  *clients.Conn
}

func (p *Proxy) trusts(addr netip.Addr) bool { return p.routing.Load().trusts(addr) }

// IsTrustedHandshake reports whether a trusted proxy makes a TLS handshake itself, and does not only
// pass on that of a visitor.
func (p *Proxy) IsTrustedHandshake(hello *tls.ClientHelloInfo) bool {
	return p.routing.Load().callerOf(&http.Request{}, clients.Of(hello.Context())).trusted
}

// known returns the client for access rules, which must not take a proxy for its caller.
func (c caller) known() netip.Addr {
	if c.unknown {
		return netip.Addr{}
	}
	return c.client
}

func (r *routing) callerOf(in *http.Request, conn *clients.Conn) caller {
	c := caller{peer: conn.Peer, client: conn.Peer, https: in.TLS != nil, table: r.table, conn: conn}
	// A balancer that speaks the PROXY protocol passes headers on unread. They are the source's.
	source, relayed := conn.Source()
	if relayed {
		if !source.IsValid() || !r.trusts(conn.Peer) {
			c.unknown = true
			return c
		}
		c.peer, c.client = source, source
	}
	c.trusted = r.trusts(c.peer)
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
	// Its own address may be in an allowed network, and would admit all its visitors.
	c.unknown = len(c.hops) == 0 && !relayed
	for _, hop := range slices.Backward(c.hops) {
		if !r.trusts(c.client) {
			break
		}
		addr, ok := parseHop(hop)
		if !ok {
			c.unknown = true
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

// ownHeaders are set on each request.
var ownHeaders = [...]string{"X-Forwarded-For", "X-Real-Ip", "X-Forwarded-Proto", "X-Forwarded-Host", "Via"}

// setHeaders replaces the forwarding headers in out. CGI and its heirs read an underscore as a dash.
// A trusted proxy may pass such a spelling on unchecked, so it is dropped from everybody.
func (c caller) setHeaders(out http.Header, in *http.Request) {
	for name := range out {
		if accessrule.Forwarding.Has(name) && (!c.trusted || strings.ContainsAny(name, "_.")) {
			delete(out, name)
		}
	}
	peer := c.peer.String()
	values := []string{peer, peer, "http", in.Host, via(in)} // one allocation for all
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
	for i, name := range ownHeaders {
		out[name] = values[i : i+1 : i+1]
	}
}
