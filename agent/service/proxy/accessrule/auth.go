package accessrule

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	authTimeMax    = 10 * time.Second
	answerBytesMax = 256 << 10
	// authVia marks a request to an authentication service, in case it comes back to an ingress.
	authVia = "1.1 clusterd-auth"
)

// Ask sends a request to an authentication service. It follows no redirect.
type Ask func(*http.Request) (*http.Response, error)

// IsAuthRequest reports whether an ingress has sent the request to an authentication service.
func IsAuthRequest(in *http.Request) bool {
	return httpguts.HeaderValuesContainsToken(in.Header["Via"], authVia)
}

// authenticate does forward authentication, as Traefik's forwardAuth and Caddy's forward_auth do.
func (g *Checker) authenticate(r Request, ask Ask, pass *Pass) *Denial {
	res, body, err := g.askService(r, ask)
	if err != nil {
		return unavailable("ask the authentication service: " + err.Error())
	}
	removeHopHeaders(res.Header)
	if res.StatusCode >= http.StatusMultipleChoices {
		return g.relay(r, res, body)
	}
	pass.authURL, pass.Cookies, pass.Identity = g.auth.URL, res.Header["Set-Cookie"], http.Header{}
	copied := g.copiedHeaders()
	for name, values := range res.Header {
		if copied.Has(name) {
			pass.Identity[name] = values
		}
	}
	for _, name := range []string{"Remote-User", "X-Authentik-Username", "X-Auth-Request-User", "X-Forwarded-User"} {
		pass.User = cmp.Or(pass.User, res.Header.Get(name))
	}
	return nil
}

// ServiceDecides reports whether the authentication service admits or refuses a request.
func (g *Checker) ServiceDecides(r Request, ask Ask) bool {
	_, _, err := g.askService(r, ask)
	return err == nil
}

// askService returns an error unless the service has decided.
func (g *Checker) askService(r Request, ask Ask) (*http.Response, []byte, error) {
	if IsAuthRequest(r.In) {
		return nil, nil, errors.New("auth= leads to a route that has auth= itself")
	}
	ctx, cancel := context.WithTimeout(r.In.Context(), authTimeMax)
	defer cancel()
	out, err := http.NewRequestWithContext(ctx, http.MethodGet, resolve(g.auth.URL, string(r.Host)), nil)
	if err != nil {
		return nil, nil, err
	}
	out.Header = g.describe(r)
	out.Header.Del(unreadURLHeader(out.URL))
	res, err := ask(out)
	if err != nil {
		return nil, nil, cmp.Or(ctx.Err(), err)
	}
	defer res.Body.Close()
	if res.StatusCode < http.StatusOK || res.StatusCode >= http.StatusInternalServerError {
		return nil, nil, fmt.Errorf("it answered %d", res.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, answerBytesMax+1))
	if len(body) > answerBytesMax {
		err = fmt.Errorf("its answer has more than %d bytes", answerBytesMax)
	}
	// Portals and single-page applications answer any path with 200, so a typo would admit everybody.
	if res.StatusCode < http.StatusMultipleChoices && isWebPage(body) {
		err = errors.New("it answered with a web page; check the path in auth=")
	}
	return res, body, err
}

// isWebPage ignores Content-Type, which is text/html for a plain "OK" from PHP, Flask or Express.
func isWebPage(body []byte) bool {
	body = bytes.TrimLeft(body, "\ufeff \t\r\n")
	if !bytes.HasPrefix(body, []byte("<")) {
		return false
	}
	return strings.HasPrefix(http.DetectContentType(body), "text/html") || bytes.Contains(bytes.ToLower(body), []byte("<html"))
}

// resolve completes a URL that is only a path.
func resolve(address, host string) string {
	if strings.HasPrefix(address, "/") {
		return "https://" + host + address
	}
	return address
}

// notForService are headers that would change the form of the service's answer.
var notForService = Headers{"Content-*", "Expect", "Range", "If-*", "Accept-Encoding", "Sec-Websocket-*", "Proxy", "X-Original-*"}

// describe returns the headers for the service. The service picks its policy by them, so even a
// trusted proxy's forwarding headers are replaced by what the ingress routes by.
func (g *Checker) describe(r Request) http.Header {
	h := r.In.Header.Clone()
	removeHopHeaders(h)
	for _, names := range []Headers{notForService, Forwarding, g.Reserved()} {
		names.Remove(h)
	}
	if g.htpasswd != "" {
		h.Del("Authorization")
	}
	client := cmp.Or(r.Client, netip.IPv4Unspecified()).String()
	h.Set("X-Forwarded-For", client)
	h.Set("X-Real-Ip", client)
	h.Set("X-Forwarded-Method", r.In.Method)
	h.Set("X-Forwarded-Proto", "https")
	h.Set("X-Forwarded-Host", r.authority())
	h.Set("X-Forwarded-Uri", r.In.URL.RequestURI())
	h.Set("X-Original-Method", r.In.Method)
	h.Set("X-Original-Url", r.url())
	h.Add("Via", authVia)
	return h
}

// unreadURLHeader names the one of the two headers with the request's URL that a service is known not to
// need. Authelia accepts only 4 KiB of headers by default. An unknown service gets both: without the one
// that it reads, it might apply the policy of another path.
// https://www.authelia.com/reference/guides/proxy-authorization/
func unreadURLHeader(service *url.URL) string {
	isAt := func(path string) bool { return strings.HasSuffix(service.Path, path) }
	switch {
	case isAt("/api/authz/forward-auth"), isAt("/api/verify") && service.Query().Has("rd"):
		return "X-Original-Url"
	case isAt("/api/authz/auth-request"):
		return "X-Forwarded-Uri"
	}
	return ""
}

// authority is the routed name, with the port of a router or balancer in front.
func (r Request) authority() string {
	_, text, _ := strings.Cut(r.In.Host, ":")
	if port, err := strconv.ParseUint(text, 10, 16); err == nil && port != 443 {
		return fmt.Sprintf("%s:%d", r.Host, port)
	}
	return string(r.Host)
}

func (r Request) url() string { return "https://" + r.authority() + r.In.URL.RequestURI() }

// relay passes the service's refusal on, or sends a browser to the sign-in page.
func (g *Checker) relay(r Request, res *http.Response, body []byte) *Denial {
	denied := &Denial{Reason: ByAuth, Status: res.StatusCode, Header: res.Header, Body: body}
	denied.detail = fmt.Sprint("the authentication service answered ", res.StatusCode)
	wantsPage := strings.Contains(r.In.Header.Get("Accept"), "text/html")
	if res.StatusCode == http.StatusUnauthorized && g.auth.SignIn != "" && wantsPage {
		separator := "?"
		if strings.Contains(g.auth.SignIn, "?") {
			separator = "&"
		}
		location := resolve(g.auth.SignIn, r.authority()) + separator + "rd=" + url.QueryEscape(r.url())
		denied.Status, denied.Body = http.StatusFound, nil
		denied.Header = http.Header{"Location": {location}, "Set-Cookie": res.Header["Set-Cookie"], "Cache-Control": {"no-store"}}
	}
	return denied
}
