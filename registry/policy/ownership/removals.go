package ownership

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// keepsGuards refuses to weaken the access rules with which a rule serves a request now. Who has written
// an access rule is not known: operators and deployers apply the same files.
func (l *Ledger) keepsGuards(set string, request route.Route, old unitRule) []unit.SyntaxError {
	const fix = "keep that access rule, or ask an operator to make this change"
	s := l.routesOf(set)
	// An access rule that only an operator could bring back doesn't go with its route, nor for allow=none.
	foreign := l.foreignGuards(set, old.Rule, s.before)
	if !foreign.IsZero() && len(s.after.match(request)) == 0 {
		return []unit.SyntaxError{{File: string(old.unit), What: fmt.Sprintf("a deployer may not remove %s, to which an operator has given %s", request, foreign), Fix: fix}}
	}
	if r, found := s.opener(request, old, func(has route.Guards) bool { return enforces(withoutNetworks(has), foreign) }); found {
		return []unit.SyntaxError{r.without(request, foreign, fix)}
	}
	if s.grant.GetMayUnprotect() {
		return nil
	}
	present := s.notRuledByGrant(request, old.Guards)
	isOwnSecret := registry.Lookup[registry.Secret](l.view, registry.SecretKey(present.Password)).GetSet() == set
	r, found := s.opener(request, old, func(has route.Guards) bool {
		if isOwnSecret && has.Password != "" { // the deployer chooses its users anyway
			has.Password = present.Password
		}
		has.Auth.Headers = present.Auth.Headers
		return enforces(has, present)
	})
	if !found {
		return nil
	}
	return []unit.SyntaxError{{File: string(r.unit), Line: r.line, What: fmt.Sprintf("it serves %s without %s, which protects it now", request, present),
		Fix: fmt.Sprintf("%s, or an admin to run: clusterctl grant --set %s --may-unprotect", fix, set)}}
}

// opener returns a rule that will serve a request with access rules that don't suffice. A unit may go on
// relying on the old rule's unit, since the ingress applies the access rules of all units of a route.
func (s *setRoutes) opener(request route.Route, old unitRule, suffice func(route.Guards) bool) (unitRule, bool) {
	serving := s.after.match(request)
	oldStays := slices.ContainsFunc(serving, func(r unitRule) bool { return r.unit == old.unit && suffice(r.Guards) })
	for _, r := range serving {
		wasSo := func(was unitRule) bool { return was.unit == r.unit && !suffice(was.Guards) }
		reliesOnOld := oldStays && slices.ContainsFunc(s.before.match(request), wasSo)
		if !suffice(r.Guards) && !reliesOnOld {
			return r, true
		}
	}
	return unitRule{}, false
}

// notRuledByGrant leaves out the kinds of access rules for which an admin has said what a request needs.
func (s *setRoutes) notRuledByGrant(request route.Route, g route.Guards) route.Guards {
	for _, r := range s.required {
		if !Covers(r.Route, request) {
			continue
		}
		isException := r.Guards.IsZero()
		if isException || len(r.Allow) > 0 {
			g.Allow = nil
		}
		if isException || r.Password != "" {
			g.Password = ""
		}
		if isException || r.Auth.URL != "" {
			g.Auth = route.Auth{}
		}
	}
	return g
}

// judgeDroppedKeys finds the lines of a container that its deployer removes, and could not bring back.
func (l *Ledger) judgeDroppedKeys(m Member, needs []confine.Need) (found []unit.SyntaxError) {
	old := registry.Lookup[registry.Unit](l.view, registry.UnitKey(m.Name))
	text := l.view.File(unit.Hash(old.GetFile()))
	// A unit without a user namespace is from before the set had deployers, who must replace it.
	if old.GetTarget() == registry.Target_GONE || !bytes.Contains(text, []byte("UserNS=auto")) {
		return nil
	}
	add := func(key string) {
		found = append(found, unit.SyntaxError{File: string(m.Name), Line: 1,
			What: "it drops an operator's " + key + "=, which a deployer can't bring back", Fix: "ask an operator to make this change"})
	}
	before, lines := confine.Check(m.Name, text, l.view.File), strings.Split("\n"+string(text), "\n")
	for _, e := range before.Refused {
		line := lines[min(e.Line, len(lines)-1)]
		if key, _, assigns := strings.Cut(line, "="); assigns && !bytes.Contains(m.Text, []byte(line)) {
			add(strings.TrimSpace(key))
		}
	}
	ranks := func(need confine.Need) bool { return need.Kind == confine.Priority }
	if slices.ContainsFunc(before.Needs, ranks) && !slices.ContainsFunc(needs, ranks) {
		add("Priority")
	}
	return slices.Compact(found)
}

// Unrequired returns a note for each new guard that a deployer could get rid of, by removing its
// route and adding it again.
func (l *Ledger) Unrequired(set string) (notes []string) {
	if l.keepsRoutes(set) {
		return nil
	}
	s := l.routesOf(set)
	for _, r := range s.after.guarded() {
		isOld := slices.ContainsFunc(s.before.match(r.Route), func(old unitRule) bool { return enforces(old.Guards, r.Guards) })
		isSafe := s.notRuledByGrant(r.Route, r.Guards).IsZero() || !l.foreignGuards(set, r.Rule, s.after).IsZero()
		if !isOld && !isSafe && s.grant.CoversHost(r.Host) {
			notes = append(notes, fmt.Sprintf("a deployer can remove %s, and add it again without its access rule; "+
				"an admin prevents that with: clusterctl grant --set %s --guard '%[1]s %[3]s'", r.Route, set, r.Guards))
		}
	}
	return notes
}
