package routes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/htpasswd"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// OpenSecret returns the current value of a secret. Its error has the fix.
type OpenSecret func(p *status.Snapshot, name string) ([]byte, error)

// passwords is a secret in htpasswd format.
type passwords struct {
	entries []string // sorted
	unixMs  int64    // when it was set
	problem string
}

// passwordsIn returns a function that reads each secret of a snapshot once.
func passwordsIn(p *status.Snapshot, open OpenSecret) func(secret string) passwords {
	known := map[string]passwords{}
	return func(secret string) passwords {
		if _, ok := known[secret]; !ok {
			known[secret] = readPasswords(p, open, secret)
		}
		return known[secret]
	}
}

func readPasswords(p *status.Snapshot, open OpenSecret, secret string) passwords {
	read := passwords{unixMs: registry.Lookup[registry.Secret](p.View, registry.SecretKey(secret)).GetChangedUnixMs()}
	text, err := open(p, secret)
	if err != nil {
		read.problem = err.Error()
		return read
	}
	file, err := htpasswd.Parse(text)
	if err != nil {
		read.problem = fmt.Sprintf("secret %s: %v, and then: clusterctl secret set %[1]s", secret, err)
	}
	read.entries = file.Entries()
	return read
}

// distinctGuards returns the access rules of some claims, sorted.
func distinctGuards(claims []claim) (all []route.Guards) {
	for _, c := range claims {
		if !c.Guards.IsZero() {
			all = append(all, c.Guards)
		}
	}
	slices.SortFunc(all, func(a, b route.Guards) int { return strings.Compare(a.String(), b.String()) })
	return slices.CompactFunc(all, func(a, b route.Guards) bool { return a.String() == b.String() })
}

// guard lets only those callers through a route whom each of its claims admits.
func guard(r *ingress.Route, claims []claim, read func(secret string) passwords) {
	var texts []string
	var secrets []passwords
	for _, g := range distinctGuards(claims) {
		texts = append(texts, g.String())
		r.Allow = route.CommonNetworks(r.Allow, g.Allow)
		if g.Password != "" {
			secrets = append(secrets, read(g.Password))
		}
		if r.Auth.URL == "" {
			r.Auth = g.Auth
		} else if g.Auth.URL != "" && g.Auth != r.Auth {
			r.Refused = "its units or their versions differ in auth=" + sameGuardsFix
		}
	}
	r.Guards = strings.Join(texts, " and ")
	if len(secrets) > 0 {
		requirePassword(r, secrets)
	}
	if hasVersion(claims, unreadable) {
		r.Refused = "this clusterd can't read its unit's file; upgrade the control machines, or correct the file"
	}
}

// preflightOf returns the preflight= on which all units of a route agree.
func preflightOf(name route.Route, units []*routed) (origins route.Origins) {
	for i, u := range units {
		own := claimsOn(name, u)[0].Preflight
		if i > 0 && own != origins {
			return ""
		}
		origins = own
	}
	return origins
}

const sameGuardsFix = "; let their update end, or give them the same access rules"

func requirePassword(r *ingress.Route, secrets []passwords) {
	common := slices.Clone(secrets[0].entries)
	problem := "its units or their versions name secrets without a common line in password=" + sameGuardsFix
	for _, s := range secrets {
		common = slices.DeleteFunc(common, func(entry string) bool {
			_, has := slices.BinarySearch(s.entries, entry)
			return !has
		})
		r.PasswordsUnixMs = max(r.PasswordsUnixMs, s.unixMs)
		if s.problem != "" {
			problem = s.problem
		}
	}
	r.Passwords = strings.Join(common, "\n")
	if len(common) == 0 {
		r.Refused = problem
	}
}
