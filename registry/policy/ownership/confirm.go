package ownership

import (
	"fmt"
	"path"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// waitsByDefault says that a dataset confirms the responses of a stored unit's routes without confirm=.
func (l *Ledger) waitsByDefault(name unit.Name) bool {
	if l.confirmed == nil {
		l.confirmed = map[string]bool{}
		for _, rec := range registry.Under[string](l.view, registry.DatasetsPrefix) {
			d, _ := registry.Decode[registry.Dataset](rec) // one that can't be read confirms nothing
			for _, routed := range d.GetConfirmsFor() {
				l.confirmed[routed] = true
			}
		}
	}
	if !l.confirmed[string(name)] {
		return false
	}
	return registry.Lookup[registry.Unit](l.view, registry.UnitKey(name)).GetConfirmsByDefault()
}

// confirmingBefore returns the present rules for a request, with confirm=always where that is implied.
func (s *setRoutes) confirmingBefore(request route.Route) []unitRule {
	rules := s.before.confirming(request)
	for i, r := range rules {
		if r.ImpliesConfirm() && s.waitsByDefault(r.unit) {
			rules[i].Confirm = true
			rules[i].ConfirmAlways = true
		}
	}
	return rules
}

// confirming is match with the confirm= that each rule inherits from a shorter path.
func (t routeTable) confirming(request route.Route) []unitRule {
	paths := t.pathsOf(request.Host)
	var above []route.Rule
	for at := request.Path; at != "/"; {
		at = path.Dir(at)
		for _, r := range paths[at] {
			above = append(above, r.Rule)
		}
	}
	rules := slices.Clone(t.match(request))
	for i, r := range rules {
		rules[i].Rule = r.WithInherited(above)
	}
	return rules
}

// confirmDrop is a rule that will forward a request without an option that the request has now.
type confirmDrop struct {
	unitRule
	option string // empty: there is no such rule
	isKept bool   // by another unit with the route
}

// dropsConfirm lets a unit go on relying on another one that keeps the option, as with access rules.
func (s *setRoutes) dropsConfirm(request route.Route) confirmDrop {
	was := s.confirmingBefore(request)
	is := s.after.confirming(request)
	for _, old := range was {
		isKept := slices.ContainsFunc(is, func(r unitRule) bool { return route.LostConfirm(old.Rule, r.Rule) == "" })
		for _, r := range is {
			wasSo := func(own unitRule) bool { return own.unit == r.unit && route.LostConfirm(own.Rule, r.Rule) == "" }
			reliesOnAnother := isKept && slices.ContainsFunc(was, wasSo)
			if option := route.LostConfirm(old.Rule, r.Rule); option != "" && r.Forwards() && !reliesOnAnother {
				return confirmDrop{r, option, isKept}
			}
		}
	}
	return confirmDrop{}
}

// keepsConfirm refuses a deployer's change that lets a failover lose the writes of a request.
func (s *setRoutes) keepsConfirm(set string, request route.Route) []unit.SyntaxError {
	drop := s.dropsConfirm(request)
	if drop.option == "" || s.grant.GetMayUnprotect() {
		return nil
	}
	what := fmt.Sprintf("it serves %s without %s, which protects its writes now", request, drop.option)
	fix := UnprotectFix("keep that option", set)
	return []unit.SyntaxError{{File: string(drop.unit), Line: drop.line, What: what, Fix: fix}}
}

// UnprotectFix completes the advice for a deployer whose change takes a protection away.
func UnprotectFix(keep, set string) string {
	return fmt.Sprintf("%s, or ask an operator to make this change, or an admin to run: clusterctl grant --set %s --may-unprotect", keep, set)
}

// ConfirmLoss is an option of confirmed writes that some hosts and paths lose.
type ConfirmLoss struct {
	Option    string
	StillWait bool // they keep a confirm=
	Routes    []string
}

// LoseConfirm returns what the routes of a set lose by the change.
func (l *Ledger) LoseConfirm(set string) (losses []ConfirmLoss) {
	s := l.routesOf(set)
	for _, request := range s.requests() {
		drop := s.dropsConfirm(request)
		if drop.option == "" || drop.isKept {
			continue
		}
		isAlike := func(loss ConfirmLoss) bool { return loss.Option == drop.option && loss.StillWait == drop.Confirm }
		if !slices.ContainsFunc(losses, isAlike) {
			losses = append(losses, ConfirmLoss{Option: drop.option, StillWait: drop.Confirm})
		}
		loss := &losses[slices.IndexFunc(losses, isAlike)]
		loss.Routes = append(loss.Routes, request.String())
	}
	return losses
}

// judgeConfirmWith refuses a deployer's confirm-with= for a volume outside its set, whether or not that
// exists. The option slows the volume's units, and with confirm=always it moves and restarts them.
func (l *Ledger) judgeConfirmWith(m Member, rules []unit.AtLine[route.Rule]) (refused []unit.SyntaxError) {
	for _, r := range rules {
		for _, volume := range r.Value.ConfirmWith.Names() {
			if l.mayConfirmWith(m.Set, volume, confirmsAlways(rules)) {
				continue
			}
			refused = append(refused, unit.SyntaxError{File: string(m.Name), Line: r.Line,
				What: fmt.Sprintf("the application %s has no grant for confirm-with=%s", m.Set, volume),
				Fix:  fmt.Sprintf("ask an admin to run: clusterctl grant --set %s --route-option confirm-with=%s", m.Set, volume)})
		}
	}
	return refused
}

// mayConfirmWith also allows what an operator has applied, but not with a stricter value.
func (l *Ledger) mayConfirmWith(set, volume string, always bool) bool {
	names := func(r unit.AtLine[route.Rule]) bool { return slices.Contains(r.Value.ConfirmWith.Names(), volume) }
	hasAlready := func(u *storedUnit) bool {
		return slices.ContainsFunc(u.front.Rules, names) && (!always || confirmsAlways(u.front.Rules))
	}
	isGranted := slices.Contains(l.routesOf(set).grant.GetRouteOptions(), "confirm-with="+volume)
	return isGranted || status.VolumeOwner(l.view, volume) == set || slices.ContainsFunc(l.unitsOf(set), hasAlready)
}

func confirmsAlways(rules []unit.AtLine[route.Rule]) bool {
	return slices.ContainsFunc(rules, func(r unit.AtLine[route.Rule]) bool {
		return r.Value.ConfirmAlways || r.Value.ImpliesConfirm()
	})
}
