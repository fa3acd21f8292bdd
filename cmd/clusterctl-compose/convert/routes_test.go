package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/ingress/declare"
)

const labelHash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="

// labelled is the service web at a.example. R., S. and M. abbreviate Traefik's routers, services and middlewares.
func labelled(labels ...string) string {
	short := strings.NewReplacer("'R.", "'traefik.http.routers.", "'S.", "'traefik.http.services.", "'M.", "'traefik.http.middlewares.")
	return web + short.Replace("    labels: ['"+strings.Join(append(labels, "R.a.rule=Host(`a.example`)"), "', '")+"']\n")
}

func behind(middleware string) string { return labelled("R.a.middlewares=m", "M.m."+middleware) }

var twoPorts = labelled("R.a.service=x", "R.b.service=y", "R.b.rule=Host(`b.example`)", "S.x.loadbalancer.server.port=81", "S.y.loadbalancer.server.port=82")

func TestLabelsBecomeOptions(t *testing.T) {
	const caddy = web + "    labels: {caddy: a.example, caddy.tls: internal, caddy.reverse_proxy: '{{upstreams}}'}\n"
	lan := behind("ipallowlist.sourcerange=10.0.0.0/8")
	for _, tt := range []struct{ name, text, want string }{
		{"two ports", twoPorts, "\nRoute=a.example\nRoutePort=81\nRoute=b.example port=82\n"},
		{"a port beside the image's", labelled("caddy=b.example", "caddy.reverse_proxy={{upstreams 82}}"), "DefaultPort=lowest | !RoutePort | Route=b.example port=82"},
		{"a guard", lan, "\nRoute=a.example allow=10.0.0.0/8\n | leads to web, with allow=10.0.0.0/8"},
		{"a percent sign", behind("forwardauth.address=https://id.example/?rd=%2F"), "\nRoute=a.example auth=https://id.example/?rd=%%2F\n"},
		{"a container's name", behind("forwardauth.address=http://login:81/v") + "  sso: {image: x, container_name: login, expose: [81], environment: [VIRTUAL_HOST=id.example]}", "Route=a.example auth=https://id.example/v"},
		{"a redirect", web + "    expose: [81]\n    labels: {caddy: a.example, caddy.redir: 'https://b.example{uri} 301'}", "Route=a.example redirect=b.example\n | redirects to b.example | !RoutePort"},
		{"an internal certificate", caddy, "Route=a.example certificate=cluster"},
		{"an own certificate", caddy + "    x-cluster: {RouteCertificate: tls}", "Route=a.example\n"},
		{"compression", behind("compress=true"), "\nRoute=a.example\n | middlewares: the ingress does not apply"},
		{"an unknown guard", labelled("R.a.middlewares=sso@file") + "    x-cluster: {Publish: true}", "!\nRoute | clusterctl ingress declare middleware sso@file | !x-cluster"},
		{"an own route with a guard", lan + "    x-cluster: {Route: a.example password=p}", "Route=a.example password=p | !is public"},
		{"an own route for open labels", labelled() + "    x-cluster: {Route: a.example}", "takes its place | !is public"},
		{"declined", lan + "    x-cluster: {Publish: false}", "!\nRoute | it has Publish: false"},
		{"neither", lan + "    x-cluster: {Publish: a.example}", "refused | neither true nor false"},
		{"on a volume", web + "    volumes: ['data:/v']\nvolumes: {data: {x-cluster: {Publish: true}}}", "refused | not for a volume"},
	} {
		checkOutcome(t, tt.name, converted(t, tt.text), tt.want)
	}
}

func TestHashesBecomeSecrets(t *testing.T) {
	const user = "ann:" + labelHash
	fromFile := func(path, mount string) string {
		return behind("basicauth.usersfile="+path) + "    x-cluster: {Publish: true}\n  proxy: {image: traefik, secrets: [u], volumes: ['/var/run/docker.sock:/var/run/docker.sock'" + mount + "]}\nsecrets: {u: {file: auth/users}}"
	}
	for _, tt := range []struct {
		name, text string
		secrets    int
	}{
		{"Traefik", behind("basicAuth.users=" + user), 1},
		{"Traefik 1", web + "    labels: {traefik.frontend.rule: 'Host:a.example', traefik.frontend.auth.basic: '" + user + "'}", 1},
		{"Caddy", web + "    labels: {caddy: a.example, caddy.reverse_proxy: '{{upstreams}}', caddy.1_basic_auth.ann: '" + labelHash + "'}", 1},
		{"a mounted file", fromFile("/users", ", './auth/users:/users:ro'"), 1},
		{"a mounted directory", fromFile("/etc/a/users", ", './auth:/etc/a/', './other:/etc'"), 1},
		{"a secret", fromFile("/run/secrets/u", ""), 1},
		{"a path out of the mount", fromFile("/a/../auth/users", ", './other:/a'"), 0},
		{"a file of the machine", fromFile("/users", ", '/srv/users:/users'"), 0},
		{"a middleware that is not used", labelled("M.m.basicauth.users=" + user), 0},
		{"a withheld route", behind("digestauth.users=" + user), 0},
	} {
		p := converted(t, tt.text, "auth/users", user)
		checkOutcome(t, tt.name, p, "!"+labelHash)
		if len(p.Needs.Secrets) != tt.secrets {
			t.Errorf("%s: the secrets are %q\n%s", tt.name, p.Needs.Secrets, messages(p))
		}
		for _, s := range p.Needs.Secrets {
			if checkOutcome(t, tt.name, p, "\nRoute=a.example password="+s.Name+"\n"); string(s.Text) != user+"\n" {
				t.Errorf("%s: the secret is %q", tt.name, s.Text)
			}
		}
	}
}

func TestPublishing(t *testing.T) {
	const asks, has, lacks = "    x-cluster: {Publish: true}\n", "\nRoute=a.example", "!\nRoute | {Publish: true}"
	const proxy = "  proxy: {image: traefik, ports: ['80:80'], " + dockerSocket
	zipped, guarded := behind("compress=true"), behind("ipallowlist.sourcerange=::1")
	for _, tt := range []struct{ name, policy, deployed, text, want string }{
		{"unset", "", "", labelled(), lacks},
		{"unset, and asked", "", "", labelled() + asks, has + " | !old proxy | !Publish="},
		{"unset, with a proxy that was read", "", "", labelled() + proxy + "}", has + " | !old proxy"},
		{"always", declare.Always, "", labelled(), has + " | !old proxy"},
		{"always, but in doubt", declare.Always, "", labelled() + proxy + ", command: --configfile=/a}", lacks},
		{"on request", declare.OnRequest, "", labelled(), lacks},
		{"on request, with a guard", declare.OnRequest, "", guarded, lacks},
		{"requested", declare.OnRequest, "", guarded + asks, has + " allow="},
		{"a policy of a later release", "never", "", labelled(), lacks},
		{"withheld so far", "", "[Unit]\n", zipped + proxy + "}", lacks + " | deployed without it"},
		{"withheld so far, and asked", "", "[Unit]\n", zipped + asks, has},
		{"withheld so far, and guarded", "", "[Unit]\n", guarded, lacks},
		{"a guard on a published host", "", "Route=a.example/shop\n", guarded, has + " allow="},
		{"published so far", "", "Route=a.example\n", zipped, has},
		{"a second port, withheld so far", "", "Route=a.example\n", twoPorts + proxy + "}", has + " | !\nRoute=b | deployed without it"},
		{"labels that were just added", "", "[Unit]\n", labelled(), lacks},
		{"added, and always published", declare.Always, "[Unit]\n", labelled(), has},
	} {
		r := requestFor(t, tt.text)
		r.Declared = &declare.List{Declarations: []declare.Declaration{{Kind: declare.Publish, Meaning: tt.policy}}}
		p := Project(t.Context(), r)
		if p.AsksDeployed && tt.deployed != "" {
			r.Deployed.Services = map[string]compose.DeployedService{"web": {Text: tt.deployed}}
			p = Project(t.Context(), r)
		}
		checkOutcome(t, tt.name, p, tt.want)
	}
}

func TestStickyLabel(t *testing.T) {
	r := requestFor(t, "services: {app: {image: a, labels: {caddy: a.example, "+
		"caddy.reverse_proxy: '{{upstreams}}', caddy.reverse_proxy.lb_policy: cookie}}, "+
		"proxy: {image: lucaslorentz/caddy-docker-proxy, ports: ['80:80'], "+dockerSocket+"}}")
	checkOutcome(t, "a new service", Project(t.Context(), r), "Route=a.example sticky=yes")
	r.Deployed.Services = map[string]compose.DeployedService{"app": {Text: "[Unit]\n"}}
	checkOutcome(t, "withheld so far", Project(t.Context(), r), "!Route=a.example | deployed without it")
}

func TestPublishingWithoutTheProxy(t *testing.T) {
	const has = "\nRoute=a.example"
	const lacks = "!\nRoute | its proxy is not in this project"
	guarded := behind("ipallowlist.sourcerange=::1")
	for _, tt := range []struct{ name, policy, deployed, text, want string }{
		{"a new service", "", "", labelled(), lacks},
		{"with a guard", "", "", guarded, lacks},
		{"labels that were just added", "", "[Unit]\n", labelled(), lacks},
		{"another host", "", "Route=b.example\n", labelled(), lacks},
		{"requested", "", "", labelled() + "    x-cluster: {Publish: true}\n", has},
		{"declared", declare.Always, "", labelled(), has},
		{"published so far", "", "Route=a.example\n", labelled(), has},
		{"a guard on a published host", "", "Route=a.example/shop\n", guarded, has + " allow="},
	} {
		r := requestFor(t, tt.text)
		r.Declared = &declare.List{Declarations: []declare.Declaration{{Kind: declare.Publish, Meaning: tt.policy}}}
		p := Project(t.Context(), r)
		if p.AsksDeployed && tt.deployed != "" {
			r.Deployed.Services = map[string]compose.DeployedService{"web": {Text: tt.deployed}}
			p = Project(t.Context(), r)
		}
		checkOutcome(t, tt.name, p, tt.want)
	}
}

func TestOwnRouteDropsNoGuardOfTheLabels(t *testing.T) {
	lan := behind("ipallowlist.sourcerange=::1")
	for text, want := range map[string]int{
		lan + "    x-cluster: {Route: a.example}":                           1,
		lan + "    x-cluster: {Route: a.example password=p}":                1,
		lan + "    x-cluster: {Route: 'a.example allow=::1'}":               0,
		labelled("R.a.middlewares=x") + "    x-cluster: {Route: a.example}": 1,
		labelled() + "    x-cluster: {Route: a.example}":                    0,
	} {
		if got := converted(t, text).DroppedGuards; len(got) != want {
			t.Errorf("%s: drops %v, want %d", text, got, want)
		}
	}
}

func TestRouteGetsTheMiddlewaresOfItsEntryPoint(t *testing.T) {
	const flag = "--entryPoints.websecure.http.middlewares"
	const guarded = "\nRoute=a.example allow=::1"
	for _, tt := range []struct{ setting, entries, want string }{
		{"command: " + flag + "=my_lan@docker", "websecure", guarded},
		{"command: " + flag + " my_lan@docker --api", "", guarded},
		{"environment: [TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_MIDDLEWARES=my_lan]", "web,websecure", guarded},
		{"command: " + flag + "=sso@file", "websecure", "!\nRoute | declare middleware sso@file"},
		{"command: " + flag + "=sso@file", "https", "\nRoute=a.example\n"},
	} {
		labels := []string{"M.my_lan.ipallowlist.sourcerange=::1"}
		if tt.entries != "" {
			labels = append(labels, "R.a.entrypoints="+tt.entries)
		}
		proxy := "  proxy: {image: traefik, ports: ['80:80'], " + dockerSocket + ", " + tt.setting + "}"
		checkOutcome(t, tt.setting, converted(t, labelled(labels...)+"    x-cluster: {Publish: true}\n"+proxy), tt.want)
	}
}
