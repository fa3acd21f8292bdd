package routes

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/registry/ingress/htpasswd"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// IsGuarded says whether the wish keeps some callers out.
func (w Wish) IsGuarded() bool { return !w.Guards.IsZero() }

// differ says that both values are given, and are not the same.
func differ[T comparable](a, b T) bool { return cmp.Or(a, b) != cmp.Or(b, a) }

// and adds the access rules, the redirect and the certificate of another wish. A caller must pass the access rules
// of both.
func (w Wish) and(key string, other Wish) Wish {
	switch {
	case differ(w.Password, other.Password), differ(w.Users, other.Users):
		return w.blockedUntil(key, "it would need two lists of passwords", "keep one of them")
	case differ(w.Auth, other.Auth):
		return w.blockedUntil(key, "it would need two authentication services", "keep one of them")
	case differ(w.Redirect, other.Redirect):
		return w.blockedUntil(key, "it would redirect to two hosts", "keep one of them")
	}
	w.Password, w.Users = cmp.Or(w.Password, other.Password), cmp.Or(w.Users, other.Users)
	w.Auth, w.login = cmp.Or(w.Auth, other.Auth), cmp.Or(w.login, other.login)
	w.Redirect = cmp.Or(w.Redirect, other.Redirect)
	w.ClusterCertificate = w.ClusterCertificate || other.ClusterCertificate
	w.Allow = route.CommonNetworks(w.Allow, other.Allow)
	return w
}

// lacksGuardOf says that some caller may pass the wish's guards, but not the other's.
func (w Wish) lacksGuardOf(other Wish) bool {
	both := Wish{Options: w.Options}.and("", other)
	return both.Obstacle != "" || both.Guards.String() != w.Guards.String()
}

// with adds options. A label's text gets into a route only by way of their parser, as one value.
func (w Wish) with(key string, words ...string) Wish {
	o, err := route.ParseOptions(words)
	if wrong, ok := err.(*route.Error); ok { // without its word, which may have a password
		return w.blockedUntil(key, wrong.What, "correct the label")
	} else if err != nil {
		return w.blocked(key, err.Error())
	}
	return w.and(key, Wish{Options: o})
}

// allowing adds a list of networks. The proxies ignore the host's bits in one.
func (w Wish) allowing(key string, networks []string) Wish {
	networks = slices.Clone(networks)
	for i, text := range networks {
		if p, err := netip.ParsePrefix(text); err == nil {
			networks[i] = p.Masked().String()
		}
	}
	return w.with(key, "allow="+strings.Join(networks, ","))
}

// withUsers adds basic authentication, from lines of USER:HASH.
func (w Wish) withUsers(key, secret string, lines []string) Wish {
	var text strings.Builder
	for _, line := range lines {
		if line = strings.TrimSpace(line); line != "" {
			text.WriteString(line + "\n")
		}
	}
	if _, err := htpasswd.Parse([]byte(text.String())); err != nil {
		what, _ := suggest.Split(err)
		what, _, _ = strings.Cut(what, "; ")
		return w.blockedUntil(key, "its list of users is not valid: "+what, "make each with htpasswd -nB USER, and write $ as $$ in the compose file")
	}
	return w.with(key, "password="+secret).and(key, Wish{Users: text.String()})
}

var passwordLabel = regexp.MustCompile(`(?i)^traefik\..*((basic|digest)auth\.users|auth\.(basic|digest)(\.users)?)(\[\d+\])?$|^caddy(_\d+)?\.(.*[._])?basic_?auth(_\d+)?\.`)

// HasPasswords says whether a label's value has hashes of passwords, which viewers must not read.
func HasPasswords(key string) bool { return passwordLabel.MatchString(key) }

// declared adds what is declared for a name, or else the obstacle.
func (p Project) declared(w Wish, key string, kind declare.Kind, name, obstacle string) Wish {
	meaning := p.Declared.Meaning(kind, name)
	if meaning == "" {
		return w.blockedUntil(key, obstacle, declareFix(kind, name, "password=SECRET, auth=URL, or harmless if it keeps no caller out"))
	}
	o, err := declare.Options(meaning)
	if err != nil {
		return w.blockedUntil(key, fmt.Sprintf("the declaration of %s %s is not understood: %v", kind, name, err), "upgrade clusterctl")
	}
	w.Declared = true
	return w.and(key, Wish{Options: o})
}

// declaredGuard is declared, for something that the file itself defines. Another project's
// harmless middleware may have the same name.
func (p Project) declaredGuard(w Wish, key string, kind declare.Kind, name, obstacle string) Wish {
	if !p.declaresGuard(kind, name) {
		return w.blockedUntil(key, obstacle, declareFix(kind, name, otherGuards))
	}
	return p.declared(w, key, kind, name, obstacle)
}

func (p Project) declaresGuard(kind declare.Kind, name string) bool {
	o, err := declare.Options(p.Declared.Meaning(kind, name))
	return err == nil && !o.Guards.IsZero()
}

const otherGuards = "password=SECRET, or auth=URL"

func declareFix(kind declare.Kind, name, alternatives string) string {
	if !declare.IsName(name) {
		return ""
	}
	return fmt.Sprintf("an admin can say what it does: clusterctl ingress declare %s %s allow=NETWORKS (or %s)", kind, name, alternatives)
}
