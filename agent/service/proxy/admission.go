package proxy

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/unit"
)

// redirection is the URL to which the proxy itself sends a client.
type redirection string

func (r redirection) Error() string { return "redirected to " + string(r) }

// admit returns the route of the request, or the answer to give instead. Each attempt to reach an
// instance calls it, so a request that waits or is sent again meets the access rules of the newest table.
func (x *exchange) admit(r *routing) (*target, error) {
	if x.onBehalfOf != nil {
		return x.serviceRoute(r)
	}
	t, refused := match(r.routesOf(x.host), x.in.URL)
	if refused != nil {
		return nil, refused
	}
	x.target = t
	x.beginVisit(t)
	if t.guard != nil && t.guard != x.passed {
		request := accessrule.Request{In: x.in, Host: x.host, Client: x.caller.known(), Origin: x.caller.origin}
		if isPreflight(x.in, t.preflight) && t.guard.CheckAddress(request) == nil {
			return nil, errPreflight
		}
		pass, denied := t.guard.Admit(request, x.p.passwords, x.ask)
		if denied != nil {
			return nil, denied
		}
		x.passed, x.pass = t.guard, pass
	}
	if t.redirect != "" {
		return nil, redirection("https://" + string(t.redirect) + x.in.URL.RequestURI())
	}
	if left, limited := forwardsLeft(x.in); limited && left == 0 {
		return nil, lastHop
	}
	return t, nil
}

// forwardsLeft follows RFC 9110, section 7.6.2.
func forwardsLeft(in *http.Request) (left uint64, limited bool) {
	if in.Method != http.MethodOptions && in.Method != http.MethodTrace {
		return 0, false
	}
	left, err := strconv.ParseUint(in.Header.Get("Max-Forwards"), 10, 64)
	return left, err == nil
}

// guardedHeader returns the header for a program that has an access rule on one of its routes.
func (x *exchange) guardedHeader(template http.Header) http.Header {
	h := maps.Clone(template)
	x.target.reserved.Remove(h)
	x.target.guard.SetIdentity(h, x.pass)
	for _, name := range ownHeaders { // auth-headers=X-* covers them, too
		h[name] = template[name]
	}
	if x.caller.trusted { // a CDN may pass on a visitor's claim, by which the program picks its site
		claimed := x.p.routing.Load().routesOf(hostOf(h.Get("X-Forwarded-Host")))
		if slices.ContainsFunc(claimed, (*target).isGuarded) {
			h.Set("X-Forwarded-Host", x.in.Host)
		}
		h.Del("Forwarded")
	}
	return h
}

// isShutOut reports whether the access rules of r forbid a request that an earlier table has admitted.
func (x *exchange) isShutOut(r *routing) bool {
	targets := r.routesOf(x.host)
	if x.onBehalfOf != nil || !slices.ContainsFunc(targets, (*target).isGuarded) {
		return false
	}
	t, refused := match(targets, x.in.URL)
	if refused != nil {
		return refused == ambiguousPath
	}
	return !t.guard.Honors(x.caller.known(), x.caller.origin, x.pass)
}

// mustEnd implements passenger. A stream can't begin to wait for confirmations halfway.
func (x *exchange) mustEnd(r *routing) bool {
	if x.mayStream() && !x.holdsStream && x.onBehalfOf == nil {
		if t, _ := match(r.routesOf(x.host), x.in.URL); t != nil && t.confirmsStreams {
			return true
		}
	}
	return x.isShutOut(r) || x.holdsStream && x.ticket.IsLost()
}

// isIdle implements passenger. A drain waits for every request.
func (x *exchange) isIdle(time.Duration) bool { return false }

// enforceGuards ends the requests and streams that r forbids.
func (r *routing) enforceGuards() {
	for _, i := range r.instances {
		i.cancel(guardChanged, func(f *flight) bool { return f.of.mustEnd(r) })
	}
}

func (x *exchange) deny(d *accessrule.Denial) {
	x.problem = d
	x.target.denials[d.Reason].Add(1)
	maps.Copy(x.Header(), d.Header)
	x.WriteHeader(d.Status)
	x.Write(d.Body)
}

func (x *exchange) redirect(to redirection) {
	x.Header().Set("Location", string(to))
	x.WriteHeader(http.StatusPermanentRedirect)
}

// addCookies passes on a session that the authentication service has renewed.
func (x *exchange) addCookies() {
	if x.pass == nil {
		return
	}
	for _, cookie := range x.pass.Cookies {
		x.Header().Add("Set-Cookie", cookie)
	}
}

// keepFromSharedCaches forbids a CDN to store an answer, which it would give to callers that no access rule has seen.
func keepFromSharedCaches(h http.Header) {
	directives := []string{"private"}
	for _, directive := range elements(h["Cache-Control"]) {
		switch name, _, _ := strings.Cut(strings.ToLower(directive), "="); name {
		case "public", "private", "s-maxage":
		default:
			directives = append(directives, directive)
		}
	}
	h.Set("Cache-Control", strings.Join(directives, ", "))
	accessrule.Headers{"Cdn-Cache-Control", "Cloudflare-Cdn-Cache-Control", "Surrogate-Control", "X-Accel-Expires"}.Remove(h) // they override it
}

func (t *target) isGuarded() bool { return t.guard != nil }

// amongGuards returns the route for u, which leads to t, on a host that may have access rules.
func (t *target) amongGuards(targets []*target, u *url.URL) (*target, *refusal) {
	if !slices.ContainsFunc(targets, (*target).isGuarded) {
		return t, nil
	}
	raw := cmp.Or(u.RawPath, u.EscapedPath())
	readings := accessrule.Readings(raw)
	if t.evadesGuard(targets, raw, readings) {
		return nil, ambiguousPath
	}
	// Programs take /admin.json and /admin.php for /admin, so its access rule applies to them.
	found := t
	for _, other := range targets {
		addsExtension := func(path string) bool {
			rest, ok := strings.CutPrefix(path, other.foldedPath)
			return ok && strings.HasPrefix(rest, ".")
		}
		switch {
		case !other.isGuarded(), !covers(t.path, other.path), !slices.ContainsFunc(readings, addsExtension):
		case found.guard.Includes(other.guard):
		case other.guard.Includes(found.guard):
			found = new(*t)
			found.guard = other.guard
			found.preflight = other.preflight
		default:
			return nil, ambiguousPath
		}
	}
	return found, nil
}

// evadesGuard reports whether a program may take a raw path, which leads to t, for one with other access rules.
func (t *target) evadesGuard(targets []*target, raw string, readings []string) bool {
	for _, other := range targets {
		if other == t || other.guard == nil {
			continue
		}
		mayReach := slices.ContainsFunc(readings, func(path string) bool { return covers(other.foldedPath, path) })
		if covers(other.path, t.path) { // t is an exception from other, but not for a program that doesn't decode
			mayReach = !covers(t.path, raw) && !covers((&url.URL{Path: t.path}).EscapedPath(), raw)
		}
		if mayReach && !other.guard.Equal(t.guard) {
			return true
		}
	}
	return readings == nil
}

// reserveHeaders spreads the reserved headers of each access rule over the other routes of its host and
// of its units. A program can't tell by which route a header came.
func (r *routing) reserveHeaders() {
	ofUnit := map[unit.Name]accessrule.Headers{}
	for _, targets := range r.hosts {
		var ofHost accessrule.Headers
		for _, t := range targets {
			if t.guard == nil || t.isTCP() {
				continue
			}
			reserved := t.guard.Reserved()
			ofHost = ofHost.Union(reserved)
			for _, i := range t.all {
				ofUnit[i.Unit] = ofUnit[i.Unit].Union(reserved)
			}
		}
		for _, t := range targets {
			t.reserved = ofHost
		}
	}
	for t := range r.targets {
		for _, i := range t.all {
			t.reserved = t.reserved.Union(ofUnit[i.Unit])
		}
	}
}
