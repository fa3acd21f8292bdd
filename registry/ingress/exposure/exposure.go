package exposure

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The kinds of effects.
const (
	Public = "public"
	Bypass = "bypass"
)

// Unit is a unit with routes.
type Unit struct {
	Name  unit.Name
	Rules []route.Rule
	unit.Listening
}

// UnitOf reads a unit's file, as systemd gets it. A file without valid routes gives no Rules.
func UnitOf(name unit.Name, f *unit.File) Unit {
	o, err := f.Options(name)
	if err != nil || len(o.Routing().Rules) == 0 {
		return Unit{}
	}
	return Unit{name, o.Routing().Rules, f.Listening(name, &o)}
}

// Effects returns what is open after a change and was not before, sorted by route. Both lists must
// have all units of the hosts that the change concerns.
func Effects(before, after []Unit) (effects []api.RouteEffect) {
	was, is := tableOf(before), tableOf(after)
	add := func(kind string, r route.Route, text string) {
		if text != "" {
			effects = append(effects, api.RouteEffect{Kind: kind, Route: r.String(), Text: text})
		}
	}
	for r := range is.rules {
		add(Public, r, opening(r, was, is))
	}
	for r := range was.rules {
		if _, stays := is.rules[r]; !stays {
			add(Public, r, opening(r, was, is))
		}
	}
	known := was.bypasses(before)
	for b, text := range is.bypasses(after) {
		if known[b] == "" {
			add(Bypass, b.guarded, fmt.Sprintf("the access rule of %s can be bypassed: %s", b.guarded, text))
		}
	}
	for _, h := range Handovers(before, after) {
		add(Bypass, h.Guarded, h.String()+"; an ingress machine that is cut off would mix them up, so prefer an unused port")
	}
	sortEffects(effects)
	return effects
}

func sortEffects(effects []api.RouteEffect) {
	slices.SortFunc(effects, func(a, b api.RouteEffect) int {
		return cmp.Or(cmp.Compare(a.Route, b.Route), cmp.Compare(a.Text, b.Text))
	})
}

// opening says how the requests for r become public; empty: they don't.
func opening(r route.Route, was, is table) string {
	now, served := is.match(r)
	if !served || !isPublic(now) {
		return ""
	}
	old, _ := was.match(r)
	lack := "it has no access rule"
	if !now.Guards.IsZero() {
		lack = "its allow= admits everybody"
	}
	switch guarded := isGuarded(old); {
	case guarded && now.Route != r:
		return fmt.Sprintf("%s becomes public: its route with %s is removed, so the open route %s serves it", r, old.Guards, now.Route)
	case guarded && old.Route != r:
		return fmt.Sprintf("%s becomes public: %s, and that of %s no longer covers it", r, lack, old.Route)
	case guarded:
		return fmt.Sprintf("%s becomes public: %s, and had %s", r, lack, old.Guards)
	case now.Route != r, old.Route == r && isPublic(old):
		return ""
	}
	if r.Host.IsTCP() {
		return fmt.Sprintf("%s becomes public, under all names of the ingress: %s%s", r, lack, sharedAddress(now))
	}
	return fmt.Sprintf("%s becomes public: %s", r, lack)
}

// sharedAddress warns that the program of a TCP route can't tell its callers apart. A mail server that
// trusts its own network would relay for everybody, and sshd would punish everybody for one scanner.
func sharedAddress(r route.Rule) string {
	const sshPort = 22
	const warning = "; its program sees an address of the cluster as every caller's, and must neither trust nor ban it"
	switch {
	case r.ProxyProtocol != 0:
		return ""
	case r.Port == sshPort:
		return warning + " (OpenSSH 9.8 and later need PerSourcePenalties no)"
	}
	return warning
}

// table has the rule of each route. Where units differ, an access rule wins, as it does in the ingress.
type table struct {
	rules map[route.Route]route.Rule
	hosts map[route.Host]bool
}

func tableOf(units []Unit) table {
	t := table{map[route.Route]route.Rule{}, map[route.Host]bool{}}
	for _, u := range units {
		for _, r := range u.Rules {
			if old, has := t.rules[r.Route]; !has || isPublic(old) {
				t.rules[r.Route], t.hosts[r.Host] = r, true
			}
		}
	}
	return t
}

// match returns the rule that gets the requests for a host and path.
func (t table) match(r route.Route) (route.Rule, bool) {
	if !t.hosts[r.Host] {
		r.Host = r.Host.Wildcard()
	}
	for ; ; r.Path = path.Dir(r.Path) {
		if rule, has := t.rules[r]; has || r.Path == "/" {
			return rule, has
		}
	}
}

// isPublic says whether anybody reaches the program. A redirect leads to none.
func isPublic(r route.Rule) bool { return r.Redirect == "" && !isGuarded(r) }

// isGuarded doesn't count an allow= that has the whole internet of one address family.
func isGuarded(r route.Rule) bool {
	g := r.Guards
	if len(g.Allow) > 0 && (fills(g.Allow, netip.MustParsePrefix("0.0.0.0/0")) || fills(g.Allow, netip.MustParsePrefix("2000::/3"))) {
		g.Allow = nil
	}
	return !g.IsZero()
}

// fills says whether some networks together have all addresses of another.
func fills(networks []netip.Prefix, whole netip.Prefix) bool {
	networks = slices.DeleteFunc(slices.Clone(networks), func(p netip.Prefix) bool { return !p.Overlaps(whole) })
	if len(networks) == 0 {
		return false
	}
	bits := whole.Bits()
	if slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Bits() <= bits }) {
		return true
	}
	bytes := whole.Addr().AsSlice()
	bytes[bits/8] |= 0x80 >> (bits % 8)
	upper, _ := netip.AddrFromSlice(bytes) // it has the length of an address
	return fills(networks, netip.PrefixFrom(whole.Addr(), bits+1)) && fills(networks, netip.PrefixFrom(upper, bits+1))
}
