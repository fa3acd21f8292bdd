package certificates

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Limit is the domains that the cluster's own authority signs for; empty: all.
type Limit []string

// LimitOf returns the cluster's limit.
func LimitOf(view registry.View) Limit {
	return registry.Lookup[registry.AuthorityLimit](view, limitKey).GetDomains()
}

func (l Limit) permits(host route.Host) bool {
	return len(l) == 0 || slices.ContainsFunc(l, func(domain string) bool { return strings.HasSuffix("."+string(host), "."+domain) })
}

// outsideLimit names no domain, because deployers read it.
func outsideLimit() string {
	return "it is outside the domains of the cluster's own CA; use another name or RouteCertificate=, or list them with this one: clusterctl ingress ca --domains DOMAINS"
}

// Excluded is a routed host that needs the cluster's own authority, and is outside its limit.
type Excluded struct {
	Unit unit.Name
	unit.AtLine[route.Host]
}

func (e Excluded) String() string {
	return fmt.Sprintf("%s:%d: %s gets no certificate: %s", e.Unit, e.Line, e.Value, outsideLimit())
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
			if name.IsTCP() || l.permits(name) {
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
		return undecided || host.Certificate.Name != "" || directoryFor(host, settings.GetAcmeDirectory()) != ""
	})
}

// RoutedUnits yields the stored units that may have routes.
func RoutedUnits(view registry.View) iter.Seq[ownership.Claimant] {
	return ownership.NewFrontendReader(view.File).Claimants(view)
}

func parseLimit(domains []string) (limit Limit, _ error) {
	if len(domains) > ingress.DomainsMax {
		return nil, api.BadRequest("%d domains are given; give at most %d", len(domains), ingress.DomainsMax)
	}
	for _, text := range domains {
		domain, err := route.ParseHost(text)
		if strings.HasPrefix(text, "*") || strings.HasPrefix(text, ".") {
			return nil, api.BadRequest("domain %q: a domain includes the names below it; write it as example.org", text)
		}
		if err != nil {
			return nil, api.BadRequest("domain %q: %v", text, err)
		}
		limit = append(limit, string(domain))
	}
	slices.Sort(limit)
	return slices.Compact(limit), nil
}

// limitAuthority keeps the key. A limit protects a client through the root that it trusts, so a new
// key would add nothing, and would cut off the clients that still have the old root.
func (h Handlers) limitAuthority(r *handler.Request, wanted ingress.Domains) (*ingress.Authority, error) {
	limit, err := parseLimit(wanted.Domains)
	if err != nil {
		return nil, err
	}
	own, err := h.ownAuthority(r.Context())
	if err != nil {
		return nil, err
	}
	if slices.Equal(own.Certificate.PermittedDNSDomains, limit) {
		r.Audit.Skip = true
		return describeAuthority(own), nil
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	for _, e := range limit.Excludes(registry.Lookup[registry.Ingress](p.View, registry.IngressKey), RoutedUnits(p.View)) {
		if LimitOf(p.View).permits(e.Value) {
			return nil, api.Conflict("%s:%d: %s would lose its certificate; add its domain, or change the route first", e.Unit, e.Line, e.Value)
		}
	}
	if own, err = own.LimitedTo(limit); err != nil {
		return nil, err
	}
	r.Audit.Add("domains", strings.Join(limit, ","))
	return describeAuthority(own), h.storeAuthority(r.Context(), own, nil, registry.Op{Key: limitKey, Value: registry.Encode(&registry.AuthorityLimit{Domains: limit})})
}
