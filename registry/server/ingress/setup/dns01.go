package setup

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// setDNS01 needs the record's new ACME server. Without asked, the settings stay for as long as there is one.
func setDNS01(r *registry.Ingress, asked *ingress.DNS01) error {
	if asked == nil && r.AcmeDirectory != "" {
		return nil
	}
	asked = cmp.Or(asked, &ingress.DNS01{})
	if err := checkDNS01(asked, r.AcmeDirectory); err != nil {
		return err
	}
	r.DnsProvider = string(asked.Provider)
	r.DnsSecret = asked.Secret
	r.DnsDomains = nil
	for _, text := range asked.Domains {
		domain, err := route.ParseHost(string(text))
		if err != nil {
			return api.BadRequest("--acme-dns-domains %q: %v", text, err)
		}
		r.DnsDomains = appendNew(r.DnsDomains, string(domain))
	}
	slices.Sort(r.DnsDomains)
	return nil
}

func checkDNS01(asked *ingress.DNS01, directory string) error {
	switch err := asked.Provider.Check(); {
	case asked.Equal(nil):
	case asked.Provider == "":
		return api.BadRequest("a secret and domains are for a DNS provider; name one with --acme-dns")
	case err != nil:
		return api.BadRequest("--acme-dns: %v", err)
	case directory == "":
		return api.BadRequest("a DNS provider is for an ACME server; name one with --acme")
	case asked.Secret == "" && !asked.Provider.IsCommand():
		return api.BadRequest("the DNS provider needs credentials; store them with clusterctl secret set NAME FILE, and add --acme-dns-secret NAME")
	case len(asked.Domains) > ingress.DomainsMax:
		return api.BadRequest("%d domains are given; give at most %d", len(asked.Domains), ingress.DomainsMax)
	}
	return nil
}

// admitDNS01 checks an operator's settings against the cluster, and returns what must be committed
// with them. next may be nil.
func admitDNS01(p *status.Snapshot, next *registry.Ingress) ([]registry.Precondition, []registry.Op, error) {
	if next.GetDnsSecret() == "" || next.DnsSecret == recordOf(p).GetDnsSecret() {
		return nil, nil, nil
	}
	if err := checkCredentials(p, next); err != nil {
		return nil, nil, err
	}
	// An apply or a grant that has looked at the secret meanwhile fails, or makes this fail.
	rec, _ := p.View.Get(registry.SecretKey(next.DnsSecret))
	return []registry.Precondition{p.View.Unchanged(rec.Key)}, []registry.Op{{Key: rec.Key, Value: rec.Value}}, nil
}

// checkCredentials refuses a secret that a deployer or a unit can have.
func checkCredentials(p *status.Snapshot, next *registry.Ingress) error {
	const fix = "store the credentials under a new name, without --set: clusterctl secret set NAME FILE"
	name := next.DnsSecret
	secret := p.Secrets.Record(name)
	switch users := p.Secrets.Users()[name]; {
	case secret == nil: // the text is not repeated, since it may be the token itself
		return api.BadRequest("--acme-dns-secret names no secret of the cluster; store the credentials first: clusterctl secret set NAME FILE")
	case secret.Set != "" || secret.Claimed:
		return api.Refused("--acme-dns-secret: deployers control the secret %s, or have created it; %s", name, fix)
	case len(users) > 0:
		return api.Refused("--acme-dns-secret: %s names the secret %s, and no unit may have it; %s", users[0], name, fix)
	case name == next.AddressSecret, ownership.IsReservedSecret(p.View, name):
		return api.Refused("--acme-dns-secret: another setting of the cluster names the secret %s; %s", name, fix)
	}
	return nil
}
