package certs

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const private route.Host = "grafana.internal"

func TestPrivateNameIsNotOrderedFromAPublicAuthority(t *testing.T) {
	r := newRig(t)
	server, acme := r.pebble(month)
	public := acme
	public.Directory += "?api.letsencrypt.org" // still Pebble, but certmagic and we take it for public
	a := r.proxy(t.TempDir(), r.http01.Store, r.alpn01.Store)
	r.route(public, shop, private)
	r.agreed(private, own, a)
	r.agreed(shop, "Pebble", a)
	if server.Orders() != 1 || len(a.Problems()) > 0 {
		t.Errorf("%d orders, and the problems %v", server.Orders(), a.Problems())
	}
	r.route(acme, private)
	r.agreed(private, "Pebble", a)
}

func TestRouteSwitchesItsAuthorityWithoutAGap(t *testing.T) {
	r := newRig(t)
	server, acme := r.pebble(month)
	a := r.proxy(t.TempDir(), r.http01.Store, r.alpn01.Store)
	for i, issuer := range []string{own, "Pebble", own, "Pebble"} {
		table := &ingress.Table{ACME: acme, Hosts: []ingress.Host{{Name: shop, ClusterCertificate: issuer == own}}}
		a.Update(table) // a proxy may be ahead of the control machine that it asks
		r.table.Store(table)
		r.eventually("the issuer is "+issuer, func() bool {
			if i > 0 && len(a.Expiries()) == 0 {
				t.Fatalf("switch %d leaves the host without a certificate", i)
			}
			leaf := a.leaf(shop)
			return leaf != nil && strings.Contains(leaf.Issuer.CommonName, issuer)
		})
		if server.Orders() != min(i, 1) {
			t.Errorf("%d orders after switch %d", server.Orders(), i)
		}
	}
}

func TestHostOutsideTheLimitIsSignedOnceItsDomainIsAdded(t *testing.T) {
	r := newRig(t)
	r.must(rpc.Send(t.Context(), r.operator, ingress.LimitAuthorityCall, ingress.Domains{Domains: []string{"internal"}}))
	r.route(ingress.ACME{}, shop, private)
	r.must(rpc.Send(t.Context(), r.operator, ingress.SignCall, ingress.HostNames{Hosts: []route.Host{shop}}))
	a := r.proxy(t.TempDir())
	r.agreed(private, own, a)
	r.eventually("the reason is given", func() bool { return strings.Contains(a.Problems()[shop], "outside the domains") })
	if len(a.Expiries()) != 1 {
		t.Errorf("there are certificates for %v", a.Expiries())
	}
	r.must(rpc.Send(t.Context(), r.operator, ingress.LimitAuthorityCall,
		ingress.Domains{Domains: []string{"internal", "example.org"}}))
	r.agreed(shop, own, a)
}
