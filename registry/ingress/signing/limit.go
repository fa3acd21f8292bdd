package signing

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// LimitKey is the key of the [Limit] in the cluster store.
const LimitKey = registry.CertificatesPrefix + "limit"

// Limit is the domains that the cluster's own authority signs for; empty: all.
type Limit []string

// LimitOf returns the cluster's limit.
func LimitOf(view registry.View) Limit {
	return registry.Lookup[registry.AuthorityLimit](view, LimitKey).GetDomains()
}

// Permits reports whether the cluster's own CA may sign a certificate for a host.
func (l Limit) Permits(host route.Host) bool {
	return len(l) == 0 || slices.ContainsFunc(l, func(domain string) bool {
		return strings.HasSuffix("."+string(host), "."+domain)
	})
}

// OutsideLimit says why a host outside the limit gets no certificate. It names no domain, because
// deployers read it.
func OutsideLimit() string {
	return "it is outside the domains of the cluster's own CA; use another name or RouteCertificate=, or list them with this one: clusterctl ingress ca --domains DOMAINS"
}

// Excluded is a routed host that needs the cluster's own authority, and is outside its limit.
type Excluded struct {
	Unit unit.Name
	unit.AtLine[route.Host]
}

func (e Excluded) String() string {
	return fmt.Sprintf("%s:%d: %s gets no certificate: %s", e.Unit, e.Line, e.Value, OutsideLimit())
}

// Excludes lists each such host once, with its first unit. Without settings, ACME may yet be
// chosen, so only hosts with certificate=cluster count.
func (l Limit) Excludes(settings *registry.Ingress, units iter.Seq[ownership.Claimant]) []Excluded {
	if len(l) == 0 {
		return nil
	}
	var outside []Excluded
	hosts := map[route.Host]*ingress.Host{}
	for u := range units {
		for _, rule := range u.Rules {
			name := rule.Value.Host
			if name.IsTCP() || l.Permits(name) {
				continue
			}
			if hosts[name] == nil {
				hosts[name] = &ingress.Host{Name: name}
				outside = append(outside, Excluded{u.Name, unit.AtLine[route.Host]{Value: name, Line: rule.Line}})
			}
			if rule.Value.ClusterCertificate {
				hosts[name].ClusterCertificate = true
			}
			if u.Certificate.Value != "" {
				hosts[name].Certificate.Name = u.Certificate.Value
			}
		}
	}
	return slices.DeleteFunc(outside, func(e Excluded) bool {
		host := *hosts[e.Value]
		undecided := settings == nil && !host.ClusterCertificate
		return undecided || host.Certificate.Name != "" || DirectoryFor(host, settings.GetAcmeDirectory()) != ""
	})
}
