package apply

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit"
)

// noteAuthorityLimit warns of routes that the cluster's own authority may not sign for.
func (c *checker) noteAuthorityLimit() {
	view := c.snapshot.View
	limit := signing.LimitOf(view)
	if len(limit) == 0 {
		return
	}
	reader := ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(view, h) })
	var units []ownership.Claimant
	changed := map[unit.Name]bool{}
	for _, s := range c.steps {
		if front, has := reader.Of(s.name, s.file); has && s.bringsNew(view) {
			units, changed[s.name] = append(units, ownership.Claimant{Name: s.name, Frontend: front}), true
		}
	}
	if len(units) == 0 {
		return
	}
	for other := range reader.Claimants(view) { // another unit of a host may bring its certificate
		if !changed[other.Name] {
			units = append(units, other)
		}
	}
	for _, e := range limit.Excludes(registry.Lookup[registry.Ingress](view, registry.IngressKey), slices.Values(units)) {
		if changed[e.Unit] {
			c.notes = append(c.notes, e.String())
		}
	}
}
