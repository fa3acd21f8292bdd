package routes

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// formula is a rule of Traefik, with its value for a request. A request is the matchers that it satisfies.
type formula struct {
	text  string
	isOr  bool
	holds func(request []string) bool
}

func randomFormula(r *rand.Rand, depth int) formula {
	if depth == 0 || r.IntN(4) == 0 {
		all := []string{"Host('a.example')", "Host('b.example')", "PathPrefix('/x/')", "PathPrefix('/y/')", "ClientIP('::1')", "ClientIP('::2')"}
		text, negation := all[r.IntN(len(all))], ""
		if r.IntN(20) == 0 {
			negation = "!"
		}
		return formula{text: negation + text, holds: func(q []string) bool { return slices.Contains(q, text) == (negation == "") }}
	}
	a, b := randomFormula(r, depth-1), randomFormula(r, depth-1)
	if r.IntN(2) == 0 {
		return formula{a.text + " || " + b.text, true, func(q []string) bool { return a.holds(q) || b.holds(q) }}
	}
	return formula{a.operand() + " && " + b.operand(), false, func(q []string) bool { return a.holds(q) && b.holds(q) }}
}

func (f formula) operand() string {
	if f.isOr {
		return "(" + f.text + ")"
	}
	return f.text
}

func servesCaller(rules []route.Rule, request route.Route, caller string) bool {
	rule, found := route.Match(rules, request)
	hasCaller := func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(caller)) }
	return found && (len(rule.Allow) == 0 || slices.ContainsFunc(rule.Allow, hasCaller))
}

func TestRoutesServeNoRequestThatTheirRuleRejects(t *testing.T) {
	converted := 0
	for seed := range uint64(2000) {
		f := randomFormula(rand.New(rand.NewPCG(seed, 0)), 2+int(seed%2))
		rules := published(wishesOf("web R.a.rule=" + f.text))
		if len(rules) == 0 {
			continue
		}
		converted++
		for _, host := range []route.Host{"a.example", "b.example"} {
			for _, dir := range []string{"/x/", "/y/", "/z/"} {
				for _, caller := range []string{"::1", "::2", "::3"} {
					request := []string{"Host('" + string(host) + "')", "PathPrefix('" + dir + "')", "ClientIP('" + caller + "')"}
					got, want := servesCaller(rules, route.Route{Host: host, Path: dir + "page"}, caller), f.holds(request)
					isStricter := want && strings.Contains(f.text, "ClientIP") // a route gets the access rules of all alternatives
					if got != want && !isStricter {
						t.Fatalf("seed %d: %s becomes %v, which serves %v: %t", seed, f.text, rules, request, got)
					}
				}
			}
		}
	}
	if converted < 200 {
		t.Errorf("only %d rules were converted", converted)
	}
}

func TestRuleThatIsCutOffPublishesNothing(t *testing.T) {
	const rule = "((Host('a.example') || Host('b.example')) && PathPrefix('/x/') && ClientIP('::1'))"
	for n := 1; n <= len(rule); n++ {
		if rules := published(wishesOf("web R.a.rule=" + rule[:n])); (rules != nil) != (n == len(rule)) {
			t.Errorf("%s publishes %v", rule[:n], rules)
		}
	}
}

func TestGuardOfTheLastImportIsKeptOrCostsTheRoute(t *testing.T) {
	nested := func(imports int) string {
		labels := caddyWeb + "web caddy.import=s0\n"
		for i := range imports {
			labels += fmt.Sprintf("db caddy_%d=(s%[1]d)\ndb caddy_%[1]d.import=s%d\n", i, i+1)
		}
		return labels + fmt.Sprintf("declare snippet s%d password=admins", imports)
	}
	if rules := published(wishesOf(nested(100))); len(rules) != 1 || rules[0].Password != "admins" {
		t.Errorf("100 imports publish %v", rules)
	}
	checkConversions(t, []conversion{{"101 imports", nested(101), "", "too many"}})
}
