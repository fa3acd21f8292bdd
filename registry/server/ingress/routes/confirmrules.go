package routes

import (
	"slices"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// confirmRules decides which answers of one host wait, and for which datasets.
type confirmRules struct {
	host   route.Host
	paths  map[string][]*routed
	stated []route.Rule // those that have an option of confirmed writes
}

func newConfirmRules(host route.Host, paths map[string][]*routed) confirmRules {
	c := confirmRules{host: host, paths: paths}
	for path, units := range paths {
		for _, u := range units {
			if rule := c.ruleOf(u, path); rule.HasConfirmOption() {
				c.stated = append(c.stated, rule)
			}
		}
	}
	return c
}

// ruleOf returns the rule of a unit's newest version that has the path. A route that only the
// previous version has keeps the option while the unit still has datasets.
func (c confirmRules) ruleOf(u *routed, path string) route.Rule {
	rule := claimsOn(route.Route{Host: c.host, Path: path}, u)[0].Rule
	isNewestWithOption := func(c claim) bool { return c.version == newest && u.waits(c.Rule) }
	if rule.Confirm && !slices.ContainsFunc(u.claims, isNewestWithOption) {
		return route.Rule{Route: rule.Route}
	}
	return rule
}

// fill sets the fields of a route that are about confirmations. Of its units, the strictest decides.
func (c confirmRules) fill(r *ingress.Route, known datasets) {
	if len(c.stated) == 0 && len(known.byName) == 0 {
		return
	}
	var inheritedPath string
	var isImplied bool
	for _, u := range c.paths[r.Path] {
		rule := c.ruleOf(u, r.Path)
		if from, inherits := rule.InheritsFrom(c.stated); inherits {
			rule = from
			inheritedPath = from.Path
		}
		isImplied = isImplied || u.byDefault && rule.ImpliesConfirm()
		r.Confirm = r.Confirm || rule.Confirm
		r.ConfirmAlways = r.ConfirmAlways || rule.ConfirmAlways
		r.ConfirmGet = r.ConfirmGet || rule.ConfirmGet
	}
	units := slices.Concat(c.paths[r.Path], c.paths[inheritedPath])
	needed := known.of(units)
	if isImplied && len(needed) > 0 {
		r.Confirm = true
		r.ConfirmAlways = true
	}
	if !r.Confirm {
		r.ConfirmGet = false
		return
	}
	r.Datasets = needed
	r.GoesAlone = slices.ContainsFunc(r.Datasets, known.goesAlone)
	// Such a primary never goes on alone, so a request that skipped the check would only time out.
	r.ConfirmAlways = r.ConfirmAlways || slices.ContainsFunc(r.Datasets, known.confirmsAlways)
	r.Uniting = r.ConfirmAlways && slices.ContainsFunc(units, known.areApart)
}
