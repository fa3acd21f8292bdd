package apply

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// noteWildcards warns of wildcard routes that the ACME server will not sign.
func (c *checker) noteWildcards() {
	view := c.snapshot.View
	settings := registry.Lookup[registry.Ingress](view, registry.IngressKey)
	if settings.GetAcmeDirectory() == "" {
		return
	}
	reader := ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(view, h) })
	var units []ownership.Claimant
	changed := map[unit.Name]bool{}
	for _, s := range c.steps {
		changed[s.name] = s.bringsNew(view)
		if front, has := reader.Of(s.name, s.file); has && changed[s.name] {
			units = append(units, ownership.Claimant{Name: s.name, Frontend: front})
		}
	}
	suspects := signing.UnsignedWildcards(settings, slices.Values(units))
	if len(suspects) == 0 {
		return
	}
	for other := range reader.Claimants(view) { // another unit of a host may bring its certificate
		if !changed[other.Name] {
			units = append(units, other)
		}
	}
	warnings := signing.UnsignedWildcards(settings, slices.Values(units))
	for _, host := range slices.Sorted(maps.Keys(suspects)) {
		if warning := warnings[host]; warning != "" {
			c.noteOnce(warning)
		}
	}
}

// checkDNSSecret refuses a unit that names the DNS provider's credentials, whoever applies it:
// an operator's unit may be in a set whose deployers can enter it.
func (c *changeSet) checkDNSSecret(view registry.View, name unit.Name, file unit.Hash) error {
	secret := registry.Lookup[registry.Ingress](view, registry.IngressKey).GetDnsSecret()
	if secret == "" {
		return nil
	}
	front, _ := ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(view, h) }).Of(name, file)
	isOfRoute := slices.ContainsFunc(front.Secrets(), func(s unit.AtLine[string]) bool { return s.Value == secret })
	if isOfRoute || slices.Contains(status.SecretsIn(name, c.text(view, file)), secret) {
		return api.Refused("%s: the secret %s has the credentials of the ingress's DNS provider, which no unit may have; use another secret", name, secret)
	}
	return nil
}
