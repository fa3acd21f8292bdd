package accessrule

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Headers are names of headers. A name that ends in * is a prefix.
type Headers []string

var (
	// Forwarding are the headers in which proxies describe a caller.
	Forwarding = Headers{"Forwarded", "X-Forwarded", "X-Forwarded-*", "X-Real-Ip", "X-Client-Ip", "Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip"}

	// identities are the headers of Authelia, Authentik and oauth2-proxy.
	identities = Headers{
		"Remote-User", "Remote-Groups", "Remote-Email", "Remote-Name", "X-Authentik-*", "X-Auth-Request-*",
		"X-Forwarded-User", "X-Forwarded-Email", "X-Forwarded-Groups", "X-Forwarded-Preferred-Username",
	}
	// pathOverrides replace the request's path in some frameworks.
	pathOverrides = Headers{"X-Original-Url", "X-Rewrite-Url"}
	// credentials are verified by their reader, so a caller may send them.
	credentials = Headers{"Authorization", "Cookie"}
	hopByHop    = Headers{"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings", "Content-Length"}
)

func (g *Checker) copiedHeaders() Headers {
	if g.auth.Headers != "" {
		return strings.Split(g.auth.Headers, ",")
	}
	return identities
}

// Reserved returns the headers that no caller may send to a program behind g, on any of its routes.
func (g *Checker) Reserved() Headers { return g.reserved }

// reservedBy also reads the text of the access rules. A refused route may have no more than that, while its
// program goes on trusting the headers.
func reservedBy(r ingress.Route) Headers {
	names := slices.Clone(pathOverrides)
	if r.Passwords != "" {
		names = append(names, "Remote-User")
	}
	for word := range strings.FieldsSeq(r.Guards + " " + route.Guards{Auth: r.Auth}.String()) {
		switch option, value, _ := strings.Cut(word, "="); option {
		case "password":
			names = names.Union(Headers{"Remote-User"})
		case "auth":
			names = names.Union(identities)
		case "auth-headers":
			names = names.Union(strings.Split(value, ","))
		}
	}
	return slices.DeleteFunc(names, credentials.Has)
}

// SetIdentity replaces the identity headers of a request that has passed g.
func (g *Checker) SetIdentity(h http.Header, pass *Pass) {
	if g != nil && g.htpasswd != "" { // the password may open other sites, so the program gets only the name
		h.Del("Authorization")
		h.Set("Remote-User", pass.passwordUser)
	}
	if g.HasAuth() {
		g.copiedHeaders().Remove(h)
		maps.Copy(h, pass.Identity)
	}
}

// Union returns the names of both lists, and changes neither.
func (names Headers) Union(others Headers) Headers {
	for _, name := range others {
		if !slices.Contains(names, name) {
			names = append(slices.Clip(names), name)
		}
	}
	return names
}

// Remove deletes the headers from h, in all spellings.
func (names Headers) Remove(h http.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool { return names.Has(name) })
}

// Has reports whether a program may take name for one of the names.
func (names Headers) Has(name string) bool {
	for _, pattern := range names {
		start, isPrefix := strings.CutSuffix(pattern, "*")
		fits := len(name) == len(start) || isPrefix && len(name) > len(start)
		if fits && startsAlike(name, start) {
			return true
		}
	}
	return false
}

func startsAlike(name, start string) bool {
	for i := range len(start) {
		if asVariable(name[i]) != asVariable(start[i]) {
			return false
		}
	}
	return true
}

// asVariable maps a character as CGI and PHP do, for which Remote-User and remote.user are the same.
func asVariable(c byte) byte {
	switch {
	case 'a' <= c && c <= 'z':
		return c - 'a' + 'A'
	case 'A' <= c && c <= 'Z':
		return c
	case '0' <= c && c <= '9':
		return c
	}
	return '_'
}

func removeHopHeaders(h http.Header) {
	for name := range strings.SplitSeq(strings.Join(h["Connection"], ","), ",") {
		h.Del(strings.TrimSpace(name))
	}
	hopByHop.Remove(h)
}
