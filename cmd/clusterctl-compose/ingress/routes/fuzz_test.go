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

// FuzzLabelValues puts a text in the place of each value that becomes an option. A published route
// reads back as itself, has the access rule, and has no option that its label does not stand for.
func FuzzLabelValues(f *testing.F) {
	for _, text := range []string{"", "::1", "::1 port=22", "a:" + hash, hash, "https://id.example/%41", "id.example", "/v\nRoute=b.example", "/v", "A, B", `a\`, `"a b"`, "https://b.example/$1", "https://b.example{uri}"} {
		f.Add(text)
	}
	const m = "traefik.http.middlewares.m."
	f.Fuzz(func(t *testing.T, text string) {
		for _, tt := range []struct {
			options string // the first is required, unless it is redirect
			labels  map[string]string
		}{
			{"allow", map[string]string{m + "ipallowlist.sourcerange": text}},
			{"password", map[string]string{m + "basicauth.users": text}},
			{"auth", map[string]string{m + "forwardauth.address": text}},
			{"auth auth-headers", map[string]string{m + "forwardauth.address": "https://id.example/", m + "forwardauth.authresponseheaders": text}},
			{"redirect", map[string]string{m + "redirectregex.regex": "^https://a.example/(.*)", m + "redirectregex.replacement": text}},
			{"allow", map[string]string{m + "ipallowlist.sourcerange": "::1", "traefik.http.routers.a.rule": text}},
			{"allow port", map[string]string{"caddy.@o.not.remote_ip": text, "caddy.abort": "@o"}},
			{"password port", map[string]string{"caddy.basicauth.ann": text}},
			{"auth port", map[string]string{"caddy.forward_auth": "* " + text, "caddy.forward_auth.uri": "/v"}},
			{"auth port", map[string]string{"caddy.forward_auth": "id.example", "caddy.forward_auth.uri": text}},
			{"redirect port", map[string]string{"caddy.redir": text}},
		} {
			labels := map[string]string{"traefik.http.routers.a.rule": "Host(`a.example`)", "traefik.http.routers.a.middlewares": "m"}
			if isOneOf("port", tt.options) {
				labels = map[string]string{"caddy": "a.example", "caddy.reverse_proxy": "{{upstreams}}"}
			}
			for key, value := range tt.labels {
				labels[key] = value
			}
			for _, r := range published(settled(projectOf(Service{Name: "web", Labels: labels}))) {
				checkOptions(t, r, tt.options)
			}
		}
	})
}

func checkOptions(t *testing.T, r route.Rule, options string) {
	line := r.String()
	again, err := route.ParseLine(strings.Fields(line))
	if err != nil || len(again) != 1 || again[0].String() != line {
		t.Fatalf("%q is read back as %v, %v", line, again, err)
	}
	if strings.ContainsAny(line, "\n\r\x00\\\"'") {
		t.Fatalf("%q has a character that a unit file interprets", line)
	}
	for _, word := range strings.Fields(line)[1:] {
		if name, _, _ := strings.Cut(word, "="); !isOneOf(name, options) {
			t.Fatalf("%q may only have %s", line, options)
		}
	}
	if guard := strings.Fields(options)[0]; guard != "redirect" && !strings.Contains(line, " "+guard+"=") {
		t.Fatalf("%q lacks %s", line, guard)
	}
}

// FuzzFurtherLabels adds any two labels to a site with a guarded path, which stays guarded.
func FuzzFurtherLabels(f *testing.F) {
	f.Add("traefik.http.middlewares.m.compress", "true", "traefik.http.routers.x.rule", "Host(`a.example`) && PathPrefix(`/admin`)")
	f.Add("caddy", "a.example", "caddy.reverse_proxy", "/admin/* {{upstreams}}")
	f.Add("caddy", "a.example", "caddy.@o.path", "/other")
	f.Add("caddy_1", "(s)", "caddy_1.handle.0_import", "s")
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 string) {
		for _, labels := range []map[string]string{{
			"traefik.http.routers.a.rule":                        "Host(`a.example`)",
			"traefik.http.routers.b.rule":                        "Host(`a.example`) && PathPrefix(`/admin/`)",
			"traefik.http.routers.b.middlewares":                 "m",
			"traefik.http.middlewares.m.ipallowlist.sourcerange": "::1",
		}, {
			"caddy": "a.example", "caddy.reverse_proxy": "{{upstreams}}",
			"caddy.@o.path": "/admin/*", "caddy.@o.not": "remote_ip ::1", "caddy.abort": "@o",
		}} {
			p := projectOf(Service{Name: "db", Labels: map[string]string{key1: value1, key2: value2}}, Service{Name: "web", Labels: labels})
			for _, r := range serving(published(settled(p)), "a.example", "/admin") {
				if admits(r, caller{address: "192.0.2.1", password: true}) {
					t.Fatalf("%s serves /admin", r)
				}
			}
		}
	})
}

type caller struct {
	address  string
	password bool
}

// serving returns the rules that the ingress may use for a request.
func serving(rules []route.Rule, host, path string) []route.Rule {
	best, _ := route.Match(rules, route.Route{Host: route.Host(host), Path: path})
	return slices.DeleteFunc(slices.Clone(rules), func(r route.Rule) bool { return r.Route != best.Route })
}

func admits(r route.Rule, c caller) bool {
	allowed := len(r.Allow) == 0 || slices.ContainsFunc(r.Allow, func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(c.address)) })
	return allowed && (r.Password == "" || c.password)
}

// modelRule is a router of Traefik, or an access rule of Caddy.
type modelRule struct {
	host, prefix string
	priority     int
	guards       []string
}

func (m modelRule) refuses(c caller) bool {
	passes := map[string]bool{"lan": strings.HasPrefix(c.address, "10."), "office": strings.HasPrefix(c.address, "10.1."), "users": c.password, "zip": true, "other": false}
	return slices.ContainsFunc(m.guards, func(guard string) bool { return !passes[guard] })
}

func pick(r *rand.Rand, words string) string {
	all := strings.Fields(words)
	return all[r.IntN(len(all))]
}

const (
	modelHosts    = "a.example a.example b.example"
	modelPrefixes = "/ / /a /a/ /ab /ab/ /a/b /a/b/"
	modelGuards   = "lan lan office users users zip other"
	modelServices = "web web db held"
)

func randomTraefik(r *rand.Rand) (labels string, rules []modelRule) {
	labels = lanM + "web M.lan.chain.middlewares=zip,m\ndb M.zip.compress=true\ndb M.users.basicauth.users=a:HASH\ndeclare middleware office allow=10.1.0.0/16\n"
	for i := range 1 + r.IntN(4) {
		m, router := modelRule{host: pick(r, modelHosts), prefix: pick(r, modelPrefixes)}, fmt.Sprintf("%s R.r%d.", pick(r, modelServices), i)
		rule := fmt.Sprintf("Host('%s') && PathPrefix('%s')", m.host, m.prefix)
		if labels, m.priority = labels+router+"rule="+rule+"\n", len(rule); r.IntN(3) == 0 {
			m.priority = 1 + r.IntN(80)
			labels += fmt.Sprintf("%spriority=%d\n", router, m.priority)
		}
		for range r.IntN(3) {
			m.guards = append(m.guards, pick(r, modelGuards))
		}
		if rules = append(rules, m); m.guards != nil {
			labels += router + "middlewares=" + strings.Join(m.guards, ",") + "\n"
		}
	}
	return labels, rules
}

// randomCaddy gives its rules one priority, since Caddy applies all that match.
func randomCaddy(r *rand.Rand) (labels string, rules []modelRule) {
	lines := map[string]string{
		"proxy":  "#.reverse_proxy=PATH {{upstreams}}\n",
		"lan":    "#.@N.path=PATH\n#.@N.not=remote_ip 10.0.0.0/8\n#.abort=@N\n",
		"office": "#.@N.path=PATH\n#.@N.not.client_ip=10.1.0.0/16\n#.respond=@N 403\n",
		"users":  "#.basicauth=PATH\n#.basicauth.ann=HASH\n",
		"zip":    "#.encode=PATH gzip\n",
		"other":  "#.authorize=PATH\n",
	}
	for i := range 2 + r.IntN(5) {
		m, kind := modelRule{host: pick(r, modelHosts), prefix: pick(r, modelPrefixes)}, "proxy"
		if i%2 == 1 {
			kind = pick(r, modelGuards)
			m.guards = []string{kind}
		}
		rules = append(rules, m)
		labels += strings.NewReplacer("#", fmt.Sprintf("%s caddy_%d", pick(r, modelServices), i), "PATH", m.prefix+"*", "@N", fmt.Sprint("@m", i)).Replace("#=" + m.host + "\n" + lines[kind])
	}
	return labels, rules
}

// proxyRefuses asks the matching rules of the highest priority.
func proxyRefuses(rules []modelRule, host, path string, c caller) (refuses bool) {
	highest := -1
	for _, m := range rules {
		if m.host != host || !strings.HasPrefix(path, m.prefix) || m.priority < highest {
			continue
		}
		refuses, highest = m.refuses(c) || refuses && m.priority == highest, m.priority
	}
	return refuses
}

// checkModel compares random labels with a model of their proxy, and counts the requests that an access rule refuses.
func checkModel(t *testing.T, seed uint64) (guarded int) {
	for _, random := range []func(*rand.Rand) (string, []modelRule){randomTraefik, randomCaddy} {
		labels, model := random(rand.New(rand.NewPCG(seed, 0)))
		rules := published(wishesOf(labels))
		for path := range strings.FieldsSeq("/ /x /a/ /a/x /a.php /ab/x /abc /a/b/x /a/bc") {
			for _, r := range serving(rules, "a.example", path) {
				for _, c := range []caller{{"192.0.2.1", true}, {"10.2.0.1", true}, {"10.1.0.1", false}, {"10.1.0.1", true}} {
					if !admits(r, c) {
						guarded++
					} else if proxyRefuses(model, "a.example", path, c) {
						t.Fatalf("seed %d: %s gives %s to %v, whom the proxy refuses:\n%s", seed, r, path, c, labels)
					}
				}
			}
		}
	}
	return guarded
}

func TestNoGuardIsDropped(t *testing.T) {
	const seeds = 1000
	guarded := 0
	for seed := range uint64(seeds) {
		guarded += checkModel(t, seed)
	}
	if guarded < seeds {
		t.Errorf("only %d requests met a guard, so hardly a route is published", guarded)
	}
}

func FuzzNoGuardIsDropped(f *testing.F) {
	f.Add(uint64(1 << 32))
	f.Fuzz(func(t *testing.T, seed uint64) { checkModel(t, seed) })
}
