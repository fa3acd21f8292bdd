package certificates

import (
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// RoutedUnits yields the stored units that may have routes.
func RoutedUnits(view registry.View) iter.Seq[ownership.Claimant] {
	return ownership.NewFrontendReader(view.File).Claimants(view)
}

func parseLimit(domains []string) (limit signing.Limit, _ error) {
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
		if signing.LimitOf(p.View).Permits(e.Value) {
			return nil, api.Conflict("%s:%d: %s would lose its certificate; add its domain, or change the route first", e.Unit, e.Line, e.Value)
		}
	}
	if own, err = own.LimitedTo(limit); err != nil {
		return nil, err
	}
	r.Audit.Add("domains", strings.Join(limit, ","))
	return describeAuthority(own), h.storeAuthority(r.Context(), own, nil, registry.Op{Key: signing.LimitKey, Value: registry.Encode(&registry.AuthorityLimit{Domains: limit})})
}
