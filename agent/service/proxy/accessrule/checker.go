package accessrule

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/service/proxy/passwords"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/htpasswd"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Checker has the access rules of a route. It is never changed. An open route has nil.
type Checker struct {
	rules
	users func() (htpasswd.File, error)
}

type rules struct {
	allow    []netip.Prefix
	htpasswd string
	auth     route.Auth
	refused  string
	reserved Headers
	// namedOnly says that allow admits containers and machines only if it names them.
	namedOnly bool
}

// New returns the access rule of a route. That is old, if old has the same rules.
func New(r ingress.Route, old *Checker) *Checker {
	checksNothing := len(r.Allow) == 0 && r.Passwords == "" && r.Auth.URL == ""
	if checksNothing && r.Refused == "" {
		if r.Guards == "" {
			return nil
		}
		r.Refused = "this release doesn't know the access rule " + r.Guards
	}
	g := &Checker{rules: rules{r.Allow, r.Passwords, r.Auth, r.Refused, reservedBy(r), r.NamedOnly}}
	if g.Equal(old) {
		return old
	}
	g.users = sync.OnceValues(func() (htpasswd.File, error) { return htpasswd.Parse([]byte(g.htpasswd)) })
	return g
}

// Equal reports whether two guards have the same rules.
func (g *Checker) Equal(other *Checker) bool {
	if g == nil || other == nil {
		return g == other
	}
	return reflect.DeepEqual(g.rules, other.rules)
}

// Includes reports whether g makes all checks that other makes.
func (g *Checker) Includes(other *Checker) bool {
	if g == nil || other == nil {
		return other == nil
	}
	isAsNarrow := slices.Equal(g.allow, other.allow) && (g.namedOnly || !other.namedOnly)
	hasAllow := len(other.allow) == 0 || isAsNarrow
	hasPassword := other.htpasswd == "" || g.htpasswd == other.htpasswd
	hasAuth := !other.HasAuth() || g.auth == other.auth
	hasAll := hasAllow && hasPassword && hasAuth
	return hasAll && (other.refused == "" || g.refused != "")
}

// HasAuth reports whether the route has auth=.
func (g *Checker) HasAuth() bool { return g != nil && g.auth.URL != "" }

// NeedsCredentials reports whether the route has password= or auth=.
func (g *Checker) NeedsCredentials() bool { return g != nil && (g.htpasswd != "" || g.HasAuth()) }

// Request is a request, with what the proxy knows about it.
type Request struct {
	In     *http.Request
	Host   route.Host
	Client netip.Addr // unmapped and without a zone; zero if it is unknown
	Origin FindOrigin
}

// FindOrigin says where in the cluster a client is. It is called only for a route with NamedOnly.
type FindOrigin func() (inside.Origin, error)

// Pass is what a request has proved.
type Pass struct {
	User     string      // for the log
	Identity http.Header // from the authentication service, for the program
	Cookies  []string    // values of Set-Cookie from the authentication service, for the client

	passwordUser, hash string
	authURL            string
}

// Admit judges a request. ask sends a request to the authentication service.
func (g *Checker) Admit(r Request, checker *passwords.Checker, ask Ask) (*Pass, *Denial) {
	if denied := g.CheckAddress(r); denied != nil {
		return nil, denied
	}
	pass := &Pass{}
	if g.htpasswd != "" {
		if denied := g.checkPassword(r, checker, pass); denied != nil {
			return nil, denied
		}
	}
	if g.HasAuth() {
		if denied := g.authenticate(r, ask, pass); denied != nil {
			return nil, denied
		}
	}
	return pass, nil
}

// CheckAddress is the part of Admit that needs no credentials.
func (g *Checker) CheckAddress(r Request) *Denial {
	switch {
	case g.refused != "":
		return unavailable(g.refused)
	case !g.allows(r.Client):
		denied := deny(ByAddress, http.StatusForbidden, "this address is not allowed")
		if !r.Client.IsValid() {
			denied.detail = "a trusted proxy did not name its caller; it must send X-Forwarded-For or the PROXY protocol"
		}
		return denied
	}
	return g.checkOrigin(r.Client, r.Origin)
}

// Honors reports, without a request, whether a pass from another guard satisfies g. The pass may be nil.
func (g *Checker) Honors(client netip.Addr, origin FindOrigin, pass *Pass) bool {
	switch {
	case g == nil:
		return true
	case g.refused != "", !g.allows(client), g.checkOrigin(client, origin) != nil:
		return false
	case pass == nil:
		return !g.NeedsCredentials()
	case g.HasAuth() && pass.authURL != g.auth.URL:
		return false
	case g.htpasswd == "":
		return true
	}
	users, _ := g.users() // a bad file has no users
	return pass.hash != "" && pass.hash == users.Hash(pass.passwordUser)
}

func (g *Checker) allows(client netip.Addr) bool {
	return len(g.allow) == 0 || slices.ContainsFunc(g.allow, func(p netip.Prefix) bool { return p.Contains(client) })
}

// checkOrigin refuses a container or a machine of the cluster that allow= has only by a wider network.
func (g *Checker) checkOrigin(client netip.Addr, find FindOrigin) *Denial {
	if !g.namedOnly {
		return nil
	}
	origin, err := find()
	if err != nil {
		return unavailable(err.Error())
	}
	if inside.Admits(g.allow, client, origin) {
		return nil
	}
	denied := deny(ByAddress, http.StatusForbidden, "this address is not allowed")
	denied.detail = fmt.Sprintf("the caller is inside this cluster; to admit it, add %s to allow=", origin.Network)
	return denied
}

func (g *Checker) checkPassword(r Request, checker *passwords.Checker, pass *Pass) *Denial {
	users, err := g.users()
	if err != nil {
		return unavailable("read the passwords: " + err.Error())
	}
	user, password, ok := r.In.BasicAuth()
	if !ok {
		return challenge(r.Host, "a password is required")
	}
	err = checker.Check(r.In.Context(), r.Client, users, user, password)
	switch {
	case errors.Is(err, passwords.ErrWrong):
		return challenge(r.Host, err.Error())
	case err != nil:
		denied := deny(ByRateLimit, http.StatusTooManyRequests, err.Error())
		denied.Header.Set("Retry-After", fmt.Sprint(passwords.GuessInterval.Seconds()))
		return denied
	}
	pass.User, pass.passwordUser, pass.hash = user, user, users.Hash(user)
	return nil
}

func challenge(host route.Host, text string) *Denial {
	denied := deny(ByPassword, http.StatusUnauthorized, text)
	denied.Header.Set("WWW-Authenticate", `Basic realm="`+string(host)+`", charset="UTF-8"`)
	return denied
}
