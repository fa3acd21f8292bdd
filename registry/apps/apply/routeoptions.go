package apply

import (
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// checkRedirects refuses a new redirect that makes a loop with those of other units.
func (x *frontendCheck) checkRedirects(fresh []*step) error {
	var all []route.Rule
	for _, s := range fresh {
		h, _ := x.claimant(s.name, s.record)
		for _, rule := range h.Rules {
			if rule.Value.Forwards() || s.name.IsTemplate() {
				continue
			}
			if all == nil {
				all = x.allRules()
			}
			if loop := route.RedirectLoop(all, rule.Value); loop != "" {
				return api.BadRequest("%s:%d: redirect= makes a loop: %s; take one of these redirects out", s.name, rule.Line, loop)
			}
		}
	}
	return nil
}

// allRules returns the routes of all units, as they will be after the change.
func (x *frontendCheck) allRules() (all []route.Rule) {
	claimants := slices.DeleteFunc(slices.Collect(x.reader.Claimants(x.p.View)), func(h ownership.Claimant) bool {
		return h.Passing || x.changed[h.Name] != nil
	})
	for _, s := range x.steps {
		h, _ := x.claimant(s.name, s.record)
		claimants = append(claimants, h)
	}
	for _, h := range claimants {
		for _, rule := range h.Rules {
			if !h.Name.IsTemplate() {
				all = append(all, rule.Value)
			}
		}
	}
	return all
}

// noteGuardGaps warns, once, of ingress machines that won't follow the options of a changed unit.
func (c *checker) noteGuardGaps() {
	p := c.snapshot
	reader := ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(p.View, h) })
	needsProxy := func(r unit.AtLine[route.Rule]) bool {
		return !r.Value.Guards.IsZero() || r.Value.HTTPS || !r.Value.Forwards()
	}
	for _, s := range c.steps {
		if !s.bringsNew(p.View) {
			continue
		}
		if front, _ := reader.Of(s.name, s.file); slices.ContainsFunc(front.Rules, needsProxy) {
			c.notes = append(c.notes, ingressstatus.FindAccessRuleGaps(p).Warnings()...)
			return
		}
	}
}
