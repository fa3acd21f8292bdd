package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// wishesOf reads lines of "SERVICE KEY=VALUE" and "declare KIND NAME MEANING". R., S. and M. abbreviate
// Traefik's routers, services and middlewares, ' stands for a backquote, and a key in capitals is a variable.
func wishesOf(text string) []Wish {
	p := projectOf()
	short := strings.NewReplacer(" R.", " traefik.http.routers.", " S.", " traefik.http.services.", " M.", " traefik.http.middlewares.", "'", "`", "HASH", hash)
	for line := range strings.Lines(short.Replace(text)) {
		name, label, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == "declare" {
			kind, rest, _ := strings.Cut(label, " ")
			d := declare.Declaration{Kind: declare.Kind(kind), Meaning: rest}
			if d.Kind.HasName() {
				d.Name, d.Meaning, _ = strings.Cut(rest, " ")
			}
			p.Declared.Declarations = append(p.Declared.Declarations, d)
			continue
		}
		i := slices.IndexFunc(p.Services, func(s Service) bool { return s.Name == name })
		if i < 0 {
			i, p.Services = len(p.Services), append(p.Services, Service{name, []string{"my-" + name}, map[string]string{}, map[string]string{}})
		}
		if key, value, _ := strings.Cut(label, "="); key == strings.ToUpper(key) {
			p.Services[i].Variables[key] = value
		} else {
			p.Services[i].Labels = MergeLabels(p.Services[i].Labels, map[string]string{key: value})
		}
	}
	return settled(p)
}

const hash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="

func projectOf(services ...Service) Project {
	files := fstest.MapFS{"users": {Data: []byte("# staff\r\nbob:" + hash + "\r\n")}}
	return Project{Services: services, ReadFile: files.ReadFile, SecretName: strings.NewReplacer("/", ".").Replace}
}

// settled holds back the routes of the service "held".
func settled(p Project) []Wish {
	return Settle(p.Read(), func(w Wish) (why, fix string) { return map[string]string{"held": "it is held"}[w.Service], "" })
}

const plainSite = "web R.a.rule=Host('a.example')\n"

func TestPublished(t *testing.T) {
	const redirect = "web traefik.http.middlewares.up.redirectscheme.scheme=https\n"
	for _, tt := range []struct{ name, labels, want string }{
		{"a host", plainSite, "a.example:0"},
		{"a port", plainSite + "web S.x.loadbalancer.server.port=81", "a.example:81"},
		{"the named one of two services", plainSite + "web R.a.service=y@docker\nweb S.x.loadbalancer.server.port=81\nweb S.y.loadbalancer.server.port=82", "a.example:82"},
		{"keys in any case", "web Traefik.HTTP.Routers.A.Rule=Host('A.example')\nweb R.a.entryPoints=websecure\nweb R.a.tls.certResolver=le", "a.example:0"},
		{"hosts and paths", "web R.a.rule=(Host('a.example') || Host('b.example')) && PathPrefix('/x/', '/y')", "a.example/x:0 a.example/y:0 b.example/x:0 b.example/y:0"},
		{"a redirect is what the ingress does", plainSite + redirect + "web R.a.middlewares=up@docker", "a.example:0"},
		{"a router that only redirects is left out", plainSite + redirect + "web R.p.rule=HostRegexp('.+')\nweb R.p.entrypoints=web\nweb R.p.middlewares=up", "a.example:0"},
		{"plain HTTP does not guard HTTPS", plainSite + "web R.a.tls=true\nweb R.p.rule=Host('a.example')\nweb R.p.entrypoints=web\nweb R.p.middlewares=up@file", "a.example:0"},
		{"another host's guard", plainSite + "db R.b.rule=Host('b.example')\ndb R.b.middlewares=auth", "a.example:0"},
		{"a TCP router is no guard", plainSite + "web traefik.tcp.routers.t.rule=HostSNI('*')", "a.example:0"},
		{"two ports of a service", plainSite + "web R.a.service=x\nweb R.b.rule=Host('b.example')\nweb R.b.service=y\nweb S.x.loadbalancer.server.port=81\nweb S.y.loadbalancer.server.port=82", "a.example:81 b.example:82"},
		{"disabled", plainSite + "web traefik.enable=false", ""},
		{"Traefik 1", "web traefik.frontend.rule=Host:a.example,b.example;PathPrefix:/x\nweb traefik.port=81", "a.example/x:81 b.example/x:81"},
		{"Caddy", "web caddy=https://a.example, b.example:443\nweb caddy.reverse_proxy={{upstreams 81}}\nweb caddy.tls=internal", "a.example:81 b.example:81"},
		{"Caddy with a number and a path", "web caddy_1=a.example\nweb caddy_1.0_reverse_proxy=/x/* {{upstreams}}", "a.example/x:80"},
		{"nginx-proxy", "web VIRTUAL_HOST=a.example,b.example\nweb VIRTUAL_PORT=81\nweb VIRTUAL_PATH=/x/", "a.example/x:81 b.example/x:81"},
	} {
		var got []string
		for _, w := range wishesOf(tt.labels) {
			if w.Obstacle == "" {
				got = append(got, fmt.Sprintf("%s:%d", w.Route, w.Port))
			}
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: published %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestWithheld(t *testing.T) {
	const (
		caddy = "web caddy=a.example\nweb caddy.reverse_proxy={{upstreams}}\n"
		admin = "web R.b.rule=Host('a.example') && PathPrefix('/admin')\nweb R.b.middlewares=auth\n"
	)
	for _, tt := range []struct{ name, labels, want string }{
		{"a middleware", plainSite + "web R.a.middlewares=auth@file", "the middleware auth@file"},
		{"a middleware in another case", plainSite + "web Traefik.http.routers.A.Middlewares=auth", "the middleware auth"},
		{"two spellings of the key", plainSite + "web R.a.Middlewares=auth\nweb R.a.middlewares=up\nweb traefik.http.middlewares.up.redirectscheme.scheme=https", "the middleware auth"},
		{"a middleware from an unset variable", plainSite + "web R.a.middlewares=", "a name is empty"},
		{"an entry point from an unset variable", plainSite + "web R.a.entrypoints=websecure,", "a name is empty"},
		{"a middleware by index", plainSite + "web R.a.middlewares[0]=auth", "this setting"},
		{"a redirect of the same name in a file", plainSite + "web R.a.middlewares=up@file\nweb traefik.http.middlewares.up.redirectscheme.scheme=https", "up@file"},
		{"a redirect that does more", plainSite + "web R.a.middlewares=up\nweb traefik.http.middlewares.up.redirectscheme.scheme=https\ndb traefik.http.middlewares.up.basicauth.users=x", "the middleware up"},
		{"a misspelt router", plainSite + "web traefik.http.router.a.middlewares=auth", "this label"},
		{"an entry point", plainSite + "web R.a.entrypoints=websecure,lan", "the entry point lan"},
		{"client certificates", plainSite + "web R.a.tls.options=mtls@file", "this setting"},
		{"a choice of proxy", plainSite + "web traefik.constraint-label=private", "this label"},
		{"a header", "web R.a.rule=Host('a.example') && Header('X-Key', 'k')", "only rules"},
		{"a negation", "web R.a.rule=Host('a.example') && !PathPrefix('/admin')", "only rules"},
		{"a pattern in a path", "web R.a.rule=Host('a.example') && PathPrefix('/{id:[0-9]+}')", "a pattern"},
		{"no path", "web R.a.rule=Host('a.example') && PathPrefix()", "its path is empty"},
		{"no rule", "web R.a.tls=true", "no rule"},
		{"an unset domain", "web R.a.rule=Host('app.')", `"app." is incomplete`},
		{"an unset host", "web R.a.rule=Host('')", `"" is incomplete`},
		{"a guarded path", plainSite + admin, "may get the requests"},
		{"a guarded path of another service", plainSite + strings.ReplaceAll(admin, "web ", "db "), "may get the requests"},
		{"a guarded path, both in plain HTTP", plainSite + admin + "web R.b.entrypoints=web", "may get the requests"},
		{"a guarded path with TLS on the entry point web", plainSite + admin + "web R.a.tls=true\nweb R.b.entrypoints=web\nweb R.b.tls=true", "may get the requests"},
		{"a guarded path of every host", plainSite + "web R.b.rule=PathPrefix('/admin')\nweb R.b.middlewares=auth", "may get the requests"},
		{"a guard in another service's labels", plainSite + "db R.b.rule=PathPrefix('/admin')\ndb R.b.middlewares=auth\ndb R.b.service=web", "may get the requests"},
		{"a guard with a final dot", plainSite + "db R.b.rule=Host('a.example.')\ndb R.b.middlewares=auth", "may get the requests"},
		{"a guard of another proxy", plainSite + "db caddy=*.b.example a.example\ndb caddy.import=auth", "may get the requests"},
		{"another protocol", plainSite + "web S.x.loadbalancer.server.scheme=ftp", "not by ftp"},
		{"a bad port", plainSite + "web S.x.loadbalancer.server.port=65536", "not a port"},
		{"Traefik 1 with a password", "web traefik.frontend.rule=Host:a.example\nweb traefik.frontend.auth.digest.users=x", "this setting"},
		{"Caddy's import", caddy + "web caddy.import=auth", "the snippet auth"},
		{"Caddy's client certificates", caddy + "web caddy.tls.client_auth.mode=require", "this directive"},
		{"Caddy's guarded path", caddy + "db caddy=a.example/admin/*\ndb caddy.basicauth=x", "may get the requests"},
		{"Caddy's exact path", "web caddy=a.example/x\nweb caddy.reverse_proxy={{upstreams}}", "a path in a site's address"},
		{"Caddy to another server", "web caddy=a.example\nweb caddy.reverse_proxy=db:80", "this directive"},
		{"nginx-proxy for private addresses", "web VIRTUAL_HOST=a.example\nweb NETWORK_ACCESS=internal", "private addresses"},
		{"nginx-proxy with client certificates", "web VIRTUAL_HOST=a.example\nweb com.github.nginx-proxy.nginx-proxy.ssl_verify_client=on", "this label"},
	} {
		var obstacles []string
		for _, w := range wishesOf(tt.labels) {
			if obstacles = append(obstacles, w.Obstacle); w.Obstacle == "" {
				t.Errorf("%s: %s is published", tt.name, w.Route)
			}
		}
		if !strings.Contains(strings.Join(obstacles, "\n"), tt.want) {
			t.Errorf("%s: the obstacles are %q, want %q", tt.name, obstacles, tt.want)
		}
	}
}

// checkWishes holds for any text: a published route is valid, and an access rule keeps all from being published.
func checkWishes(t *testing.T, labels map[string]string, guard string) {
	for _, w := range settled(projectOf(Service{Name: "web", Labels: labels})) {
		if again, err := route.Parse(w.Route.String()); w.Obstacle == "" && (err != nil || again != w.Route) {
			t.Fatalf("%q: %#v is published, and is read back as %#v, %v", labels, w.Route, again, err)
		}
	}
	labels[guard] = "auth"
	for _, w := range settled(projectOf(Service{Name: "web", Labels: labels})) {
		if w.Obstacle == "" {
			t.Fatalf("%q: %s is published", labels, w.Route)
		}
	}
}

func FuzzTraefikRule(f *testing.F) {
	for _, rule := range []string{"Host(`a.example`)", "(Host(`a`)||Host(\"b\"))&&PathPrefix(`/x`,`//`)", "Host(`a`) && !Path(`/`)", "Host:a,b;PathPrefix:/x", "Host()", "H&&P"} {
		f.Add(rule)
	}
	f.Fuzz(func(t *testing.T, rule string) {
		checkWishes(t, map[string]string{"traefik.http.routers.a.rule": rule}, "traefik.http.routers.a.middlewares")
		checkWishes(t, map[string]string{"traefik.frontend.rule": rule}, "traefik.frontend.auth.basic")
	})
}

func FuzzCaddyAddress(f *testing.F) {
	f.Add("a.example, http://b.example:80", "{{upstreams 80}}")
	f.Add(":80 *.a.example/x https://", "/x/* {{upstreams http 81}}")
	f.Add("(snippet)", "")
	f.Fuzz(func(t *testing.T, address, proxy string) {
		checkWishes(t, map[string]string{"caddy": address, "caddy.reverse_proxy": proxy}, "caddy.import")
	})
}
