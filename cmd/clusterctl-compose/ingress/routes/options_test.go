package routes

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

func published(wishes []Wish) (rules []route.Rule) {
	for _, w := range wishes {
		if w.Obstacle == "" {
			rules = append(rules, route.Rule{Route: w.Route, Options: w.Options})
		}
	}
	return rules
}

// conversion is labels, all routes that they publish, and a part of what the user is told.
type conversion struct{ name, labels, want, says string }

func checkConversions(t *testing.T, all []conversion) {
	t.Helper()
	for _, tt := range all {
		wishes, said := wishesOf(tt.labels), ""
		var lines []string
		for _, r := range published(wishes) {
			lines = append(lines, r.String())
		}
		for _, w := range wishes {
			if w.Obstacle != "" {
				said += w.Obstacle + "; " + w.Fix + "\n"
			}
			for _, n := range w.Notes {
				said += n.Text + "\n"
			}
		}
		slices.Sort(lines)
		if got := strings.Join(slices.Compact(lines), " | "); got != tt.want {
			t.Errorf("%s: published %q, want %q", tt.name, got, tt.want)
		}
		if !strings.Contains(said, tt.says) || tt.says == "" && said != "" {
			t.Errorf("%s: said %q, want %q", tt.name, said, tt.says)
		}
		if strings.Contains(said, "hunter2") || strings.Contains(said, hash) {
			t.Errorf("%s: a password is in %q", tt.name, said)
		}
	}
}

const (
	usesM    = plainSite + "web R.a.middlewares=m\n"
	usesMN   = plainSite + "web R.a.middlewares=m, n@docker\n"
	lanM     = "web M.m.ipallowlist.sourcerange=10.0.0.0/8\n"
	sso      = "sso R.s.rule=Host('sso.example')\nsso S.s.loadbalancer.server.port=9091\n"
	ssoRoute = "sso.example port=9091"
)

func TestTraefikMiddlewares(t *testing.T) {
	checkConversions(t, []conversion{
		{"an allow list", usesM + "web M.m.ipAllowList.sourceRange=192.0.2.7, 10.1.2.3/8", "a.example allow=10.0.0.0/8,192.0.2.7/32", ""},
		{"its older name, on another service", usesM + "db M.m.ipwhitelist.sourcerange=fd00::/8", "a.example allow=fd00::/8", ""},
		{"an empty list", usesM + "web M.m.ipallowlist.sourcerange=", "", "empty"},
		{"an option in a list", usesM + "web M.m.ipallowlist.sourcerange=10.0.0.0/8 port=22", "", "neither an IP address"},
		{"an address from a header", usesM + lanM + "web M.m.ipallowlist.ipstrategy.depth=1", "", "ipstrategy.depth of the middleware m"},
		{"two lists", usesMN + lanM + "web M.n.ipallowlist.sourcerange=10.1.0.0/16,192.0.2.0/24", "a.example allow=10.1.0.0/16", ""},
		{"two lists without a common caller", usesMN + lanM + "web M.n.ipallowlist.sourcerange=192.0.2.0/24", "a.example allow=none", ""},
		{"two values of a label", usesM + lanM + "web M.m.ipallowlist.sourcerange=0.0.0.0/0", "", "two definitions"},
		{"two services disagree", usesM + lanM + "db M.m.compress=true", "", "two definitions"},
		{"a third agrees with one", usesM + lanM + "db M.m.compress=true\nx M.m.compress=true", "", "two definitions"},
		{"two kinds", usesM + lanM + "web M.m.compress=true", "", "two definitions"},
		{"a definition that Traefik ignores", usesM + "db traefik.enable=false\ndb M.m.compress=true", "", "defined elsewhere"},
		{"a label that poses as a file", plainSite + "web R.a.middlewares=m@file\nweb M.m@file.compress=true", "", "defined elsewhere"},
		{"users", usesM + "web M.m.basicauth.users=ann:HASH,bob:HASH", "a.example password=m", ""},
		{"a file of users", usesM + "web M.m.basicauth.usersfile=users", "a.example password=m", ""},
		{"a missing file", usesM + "web M.m.basicauth.usersfile=gone", "", "declare middleware m"},
		{"no hash", usesM + "web M.m.basicauth.users=ann:hunter2", "", "write $ as $$"},
		{"no user", usesM + "web M.m.basicauth.realm=x", "", "no user"},
		{"a header that callers could forge", usesM + "web M.m.basicauth.users=ann:HASH\nweb M.m.basicauth.headerfield=X-User", "", "headerfield"},
		{"two passwords", usesMN + "web M.m.basicauth.users=ann:HASH\nweb M.n.basicauth.users=bob:HASH", "", "two lists of passwords"},
		{"a chain of chains", usesM + "web M.m.chain.middlewares=n,p\nweb M.n.chain.middlewares=l,p\ndb M.l.ipallowlist.sourcerange=::1\ndb M.p.basicauth.users=a:HASH", "a.example allow=::1/128 password=p", ""},
		{"an unknown link", usesM + "web M.m.chain.middlewares=z,sso@file\nweb M.z.compress=true", "", "declare middleware sso@file"},
		{"an empty chain", usesM + "web M.m.chain.middlewares=", "", "a name is empty"},
		{"a circle", usesM + "web M.m.chain.middlewares=n\nweb M.n.chain.middlewares=m", "", "contains itself"},
		{"compression", usesM + "web M.m.compress=true", "a.example", "does not apply the middleware m (compress)"},
		{"security headers", usesM + "web M.m.headers.stsSeconds=9\nweb M.m.headers.frameDeny=true", "a.example", "(framedeny, stsseconds)"},
		{"a header that is removed", usesM + "web M.m.headers.customrequestheaders.Remote-User=", "", "remote-user"},
		{"allowed hosts", usesM + "web M.m.headers.allowedhosts=b.example", "", "allowedhosts"},
		{"a rate limit", usesM + "web M.m.ratelimit.average=5", "", "or harmless"},
		{"a plugin", usesM + "web M.m.plugin.oidc.secret=hunter2", "", "its kind plugin"},
		{"a middleware of a service", plainSite + "web S.x.middlewares=m", "", "this setting"},
		{"HTTPS to the program", plainSite + "web S.x.loadbalancer.server.scheme=https", "a.example backend=https", ""},
		{"gRPC", plainSite + "web S.x.loadbalancer.server.scheme=h2c", "a.example", "only for gRPC"},
		{"Traefik 1", "web traefik.frontend.rule=Host:a.example\nweb traefik.frontend.auth.basic.users=a:HASH\nweb traefik.frontend.whiteList.sourceRange=::1", "a.example allow=::1/128 password=web.frontend", ""},
	})
}

func TestForwardAuthentication(t *testing.T) {
	const asks, unrouted = usesM + "web M.m.forwardauth.address=", "no published one leads to /v on its port"
	checkConversions(t, []conversion{
		{"another server", asks + "https://id.example/v\nweb M.m.forwardauth.authResponseHeaders=A, B", "a.example auth=https://id.example/v auth-headers=A,B", ""},
		{"a service", sso + asks + "http://sso:9091/v?rd=x%2F", "a.example auth=https://sso.example/v?rd=x%2F | " + ssoRoute, ""},
		{"its other name", sso + asks + "http://tasks.my-sso:9091", "a.example auth=https://sso.example/ | " + ssoRoute, ""},
		{"below the site", asks + "http://sso/o/v\nsso R.s.rule=Host('a.example') && PathPrefix('/o/')\nsso S.s.loadbalancer.server.port=80", "a.example auth=https://a.example/o/v | a.example/o port=80", ""},
		{"a service that names no port", asks + "http://sso:9091/v\nsso R.s.rule=Host('sso.example')", "a.example auth=https://sso.example/v | " + ssoRoute, "leads to port 9091"},
		{"below an open site", asks + "http://sso/v\nsso VIRTUAL_HOST=b.example\nsso VIRTUAL_PATH=/v\nsso VIRTUAL_PORT=80\ndb VIRTUAL_HOST=b.example", "b.example | b.example/v port=80", unrouted},
		{"beside a guarded path", "web R.a.rule=Host('a.example') && PathPrefix('/x/')\nweb R.a.middlewares=m\nweb M.m.forwardauth.address=http://sso/v\nweb R.b.rule=Host('a.example')\nsso R.s.rule=Host('a.example') && PathPrefix('/v')", "a.example | a.example/v port=80 | a.example/x auth=https://a.example/v", "leads to port 80"},
		{"another port", sso + asks + "http://sso:9000/v", ssoRoute, unrouted},
		{"no route", asks + "http://sso:9091/v\nsso a=b", "", unrouted},
		{"a withheld route", sso + asks + "http://sso:9091/v\nsso R.s.middlewares=x", "", unrouted},
		{"a held route", strings.ReplaceAll(sso+asks+"http://sso:9091/v", "sso", "held"), "", unrouted},
		{"it asks itself", sso + asks + "http://sso:9091/v\nsso R.s.middlewares=m", "", unrouted},
		{"another service has the path", sso + asks + "http://sso:9091/v\ndb R.d.rule=Host('sso.example') && PathPrefix('/v')", ssoRoute + " | sso.example/v", unrouted},
		{"another project's container", asks + "http://authelia:9091/v", "", "declare middleware m"},
		{"the proxy's own address", asks + "http://127.0.0.1:9091/v", "", "routed name"},
		{"an unset domain", asks + "https://id./v", "", "routed name"},
		{"a path alone", asks + "/v", "", "not a URL"},
		{"a password in it", asks + "https://u:hunter2@id.example/v", "", "must not have a user"},
		{"an option in it", asks + "https://id.example/v allow=::/0", "", "must escape"},
		{"headers by pattern", asks + "https://id.example/v\nweb M.m.forwardauth.authResponseHeadersRegex=^X-", "", "authresponseheadersregex"},
	})
}

func TestTraefikRedirects(t *testing.T) {
	both := func(regex, replacement string) string {
		return "web R.a.rule=Host('a.example','www.a.example')\nweb R.a.middlewares=m\nweb M.m.redirectregex.regex=" + regex + "\nweb M.m.redirectregex.replacement=" + replacement
	}
	const toBare = "a.example | www.a.example redirect=a.example"
	checkConversions(t, []conversion{
		{"without www", both(`^https?://www\.(.+)`, "https://${1}\nweb M.m.redirectregex.permanent=true"), toBare, ""},
		{"by name", both(`^https://www.a.example/(.*)`, "https://a.example/$1"), toBare, "permanently"},
		{"with www", both(`^https?://(?:www\.)?(.+)`, "https://www.${1}"), "a.example redirect=www.a.example | www.a.example", "permanently"},
		{"to HTTPS", both(`^http://(.*)`, "https://$1"), "a.example | www.a.example", ""},
		{"without a service", both(`^https://(www\.)?a\.example/(.*)`, "https://b.example/$2\nweb R.a.service=noop@internal"), "a.example redirect=b.example | www.a.example redirect=b.example", "permanently"},
		{"it hides a path", both(`^https://a.example/admin(.*)`, "https://a.example/"), "", "keeps the path"},
		{"it drops the path", both(`^https://(.*)`, "https://b.example/"), "", "keeps the path"},
	})
}

func TestDeclarations(t *testing.T) {
	const file = plainSite + "web R.a.middlewares=M@file\n"
	checkConversions(t, []conversion{
		{"none", file, "", "clusterctl ingress declare middleware M@file allow=NETWORKS"},
		{"harmless", file + "declare middleware m@file harmless", "a.example", ""},
		{"guards", file + "declare middleware m@file allow=::1 password=staff", "a.example allow=::1/128 password=staff", ""},
		{"another provider", file + "declare middleware m harmless", "", "defined elsewhere"},
		{"another kind", usesM + "declare snippet m harmless", "", "defined elsewhere"},
		{"an option of a later release", usesM + "declare middleware m country=se", "", "upgrade clusterctl"},
		{"the file's guard comes first", usesM + lanM + "declare middleware m harmless", "a.example allow=10.0.0.0/8", ""},
		{"the file's plugin is not harmless", usesM + "web M.m.plugin.x.y=z\ndeclare middleware m harmless", "", "plugin"},
		{"a guard for the file's plugin", usesM + "web M.m.plugin.x.y=z\ndeclare middleware m password=p", "a.example password=p", ""},
		{"a rewrite is not harmless", usesM + "web M.m.stripprefix.prefixes=/x\ndeclare middleware m harmless", "", "rewrites paths"},
		{"a rate limit may be", usesM + "web M.m.ratelimit.average=5\ndeclare middleware m harmless", "a.example", ""},
		{"an entry point", plainSite + "web R.a.entrypoints=lan\ndeclare entrypoint lan allow=::1", "a.example allow=::1/128", ""},
		{"a usual entry point", plainSite + "web R.a.entrypoints=web,https\ndeclare entrypoint https password=p", "a.example password=p", ""},
		{"a router on all entry points", plainSite + "declare entrypoint websecure password=p", "a.example password=p", ""},
		{"options of TLS", plainSite + "web R.a.tls.options=modern@file\ndeclare tls-options modern@file harmless", "a.example", ""},
		{"a constraint", plainSite + "web traefik.tags=public\ndeclare label traefik.tags=public harmless", "a.example", ""},
		{"its other value", plainSite + "web traefik.tags=lan\ndeclare label traefik.tags=public harmless", "", "declare label traefik.tags=lan"},
		{"a name that a shell would run", plainSite + "web R.a.middlewares=$(id)", "", "authentication; \n"},
		{"no domain", "web traefik.enable=true", "", "declare domain DOMAIN"},
		{"a domain", "my_web traefik.enable=true\ndb a=b\ndeclare domain d.example", "my-web.d.example", ""},
		{"a domain and a guard", "web traefik.enable=true\nweb R.a.middlewares=m\n" + lanM + "declare domain d.example", "web.d.example allow=10.0.0.0/8", ""},
		{"a domain is not for an unset rule", "web traefik.enable=true\nweb R.a.rule=\ndeclare domain d.example", "", "no rule"},
		{"nor for TCP", "web traefik.enable=true\nweb traefik.tcp.routers.t.rule=x\ndeclare domain d.example", "", "write Route: tcp:"},
		{"nor for a guard of Traefik 1", "web traefik.enable=true\nweb traefik.frontend.auth.basic=x\ndeclare domain d.example", "", "no label has a rule"},
		{"a redirect to HTTPS opens no path", "web R.p.rule=Host('a.example')\nweb R.p.entrypoints=web\nweb R.p.middlewares=up\ndeclare middleware up harmless\nweb R.a.rule=Host('a.example') && PathPrefix('/x')\nweb R.a.tls=true", "a.example/x", ""},
		{"nginx-proxy", "web VIRTUAL_HOST=a.example\nweb NETWORK_ACCESS=internal\ndeclare label NETWORK_ACCESS=internal allow=::1", "a.example allow=::1/128", ""},
	})
}

func TestRoutersOfOneHost(t *testing.T) {
	below := func(service, path string) string {
		return service + " R.b.rule=Host('a.example') && PathPrefix('" + path + "')\n"
	}
	const lan = " allow=10.0.0.0/8"
	checkConversions(t, []conversion{
		{"a guarded path", plainSite + lanM + below("web", "/admin/") + "web R.b.middlewares=m", "a.example | a.example/admin" + lan, ""},
		{"a guarded beginning of names", plainSite + lanM + below("web", "/admin") + "web R.b.middlewares=m", "a.example/admin" + lan, "write /admin/ there"},
		{"its advice is complete", plainSite + lanM + below("web", "/admin") + "web R.b.middlewares=m", "a.example/admin" + lan, "{Publish: true}"},
		{"an undeclared guard is named by its route", plainSite + below("web", "/admin/") + "web R.b.middlewares=x@file", "", "requests for a.example/admin of web"},
		{"and the next obstacle with it", plainSite + below("web", "/admin") + "web R.b.middlewares=x@file", "", "write /admin/ there"},
		{"and the last one", plainSite + below("web", "/admin/") + "web R.b.middlewares=x@file", "", "{Publish: true}"},
		{"an open path", usesM + lanM + below("web", "/api"), "a.example" + lan + " | a.example/api", ""},
		{"an open path that loses", usesM + lanM + below("web", "/api") + "web R.a.priority=99", "a.example" + lan + " | a.example/api" + lan, "also gets the access rules"},
		{"an open path without TLS", usesM + lanM + below("web", "/api") + "web R.b.entrypoints=web", "a.example" + lan + " | a.example/api" + lan, "also gets the access rules"},
		{"an open twin", usesM + lanM + "db R.b.rule=Host('a.example')\ndb R.b.priority=99", "a.example" + lan, "also gets the access rules"},
		{"an open twin without TLS", usesM + lanM + "web R.a.tls=true\nweb R.b.rule=Host('a.example')\nweb R.b.entrypoints=web", "a.example" + lan, ""},
		{"an open twin of another proxy", usesM + lanM + "web VIRTUAL_HOST=a.example", "a.example" + lan, "also gets the access rules"},
		{"twins with two ports", plainSite + "web VIRTUAL_HOST=a.example\nweb VIRTUAL_PORT=81", "", "another port"},
		{"one open path", usesM + lanM + "web R.b.rule=Host('a.example') && Path('/up')", "a.example" + lan, "write PathPrefix()"},
		{"one guarded path", plainSite + lanM + "web R.b.rule=Host('a.example') && Path('/x')\nweb R.b.middlewares=m", "", "may get the requests"},
		{"one path that leads nowhere", plainSite + "web R.b.rule=Host('a.example') && Path('/x')\nweb R.b.service=noop@internal", "", "may get the requests"},
		{"a held guard", plainSite + lanM + below("held", "/admin/") + "held R.b.middlewares=m", "", "may get the requests"},
		{"a held open path", plainSite + below("held", "/api"), "a.example", "it is held"},
		{"a guard that falls with its login", plainSite + below("db", "/admin/") + "db R.b.middlewares=m\ndb M.m.forwardauth.address=http://db:1/", "", "may get the requests"},
		{"callers in a rule", "web R.a.rule=Host('a.example') && (ClientIP('10.0.0.0/8') || ClientIP('::1'))", "a.example" + lan + ",::1/128", ""},
		{"no caller in a rule", "web R.a.rule=Host('a.example') && ClientIP('')", "", "empty"},
		{"and binds closer than or", "web R.a.rule=Host('a.example') || Host('b.example') && PathPrefix('/x')", "a.example | b.example/x", ""},
		{"an alternative without a host", "web R.a.rule=Host('a.example') || PathPrefix('/x')", "", "only rules"},
		{"two hosts at once", "web R.a.rule=Host('a.example') && Host('b.example')", "", "only rules"},
		{"a rule that multiplies", "web R.a.rule=Host('a.example')" + strings.Repeat(" && (Path('/a') || ClientIP('::1'))", 64), "", "only rules"},
	})
}

const caddyWeb = "web caddy=a.example\nweb caddy.reverse_proxy={{upstreams}}\n"

func TestCaddyDirectives(t *testing.T) {
	const open, users = "a.example port=80", " password=web.caddy.basic_auth"
	const login, wild = "web caddy.basic_auth.ann=HASH\n", "web caddy=*.a.example\nweb caddy.@x.host=x.a.example\n"
	checkConversions(t, []conversion{
		{"an internal certificate", caddyWeb + "web caddy.tls=internal", open + " certificate=cluster", ""},
		{"HTTPS", "web caddy=a.example\nweb caddy.reverse_proxy={{upstreams https}}", "a.example port=443 backend=https", ""},
		{"HTTPS by transport", caddyWeb + "web caddy.reverse_proxy.transport=http\nweb caddy.reverse_proxy.transport.tls_insecure_skip_verify=", open + " backend=https", ""},
		{"a header that is removed", caddyWeb + "web caddy.reverse_proxy.header_up=-Remote-User", "", "this directive"},
		{"compression", caddyWeb + "web caddy.encode=gzip", open, "does not apply compression"},
		{"headers", caddyWeb + "web caddy.header.X-Frame-Options=DENY", open, "does not apply the directive header"},
		{"users", caddyWeb + login, open + users, ""},
		{"no user", caddyWeb + "web caddy.basicauth=*", "", "no user"},
		{"users of a path", caddyWeb + login + "web caddy.basic_auth=/admin/*", open + " | a.example/admin port=80" + users, ""},
		{"of a beginning of names", caddyWeb + login + "web caddy.basic_auth=/admin*", "a.example/admin port=80" + users, "/admin-old"},
		{"of an ending", caddyWeb + login + "web caddy.basic_auth=@p\nweb caddy.@p.path=*.php", "", "not a path"},
		{"of all other paths", caddyWeb + login + "web caddy.basic_auth=@p\nweb caddy.@p.not.path=/open/*", "", "the matcher"},
		{"of an unknown matcher", caddyWeb + login + "web caddy.basic_auth=@p", "", "the matcher"},
		{"of a path in another case", "web caddy=a.example\nweb caddy.reverse_proxy=/x/* {{upstreams}}\n" + login + "web caddy.basic_auth=/X/y/*", "", "differs in case"},
		{"another service's users", caddyWeb + "db caddy_2=https://a.example\ndb caddy_2.basicauth.ann=HASH", open + " password=db.caddy_2.basicauth", ""},
		{"a longer path has them too", caddyWeb + login + "db caddy=a.example\ndb caddy.reverse_proxy=/db/* {{upstreams 81}}", open + users + " | a.example/db port=81" + users, ""},
		{"others are refused", caddyWeb + "web caddy.@o.not=remote_ip 10.0.0.0/8 ::1\nweb caddy.respond=@o 403", open + " allow=10.0.0.0/8,::1/128", ""},
		{"in a handle", caddyWeb + "web caddy.@o=not client_ip ::1\nweb caddy.handle=@o\nweb caddy.handle.abort=", open + " allow=::1/128", ""},
		{"some are refused", caddyWeb + "web caddy.@o.remote_ip=::1\nweb caddy.abort=@o", "", "this directive"},
		{"a path is refused", caddyWeb + "web caddy.respond=/metrics 403", "", "this directive"},
		{"a handle that leads nowhere", caddyWeb + "web caddy.handle=/x/*\nweb caddy.handle.log=", "", "this directive"},
		{"only some are served", "web caddy=a.example\nweb caddy.@l.remote_ip=private_ranges\nweb caddy.reverse_proxy=@l {{upstreams}}", open + " allow=10.0.0.0/8,127.0.0.0/8,172.16.0.0/12,192.168.0.0/16,::1/128,fd00::/8", ""},
		{"a host of a wildcard", wild + "web caddy.reverse_proxy=@x {{upstreams}}\n" + login, "x." + open + users, ""},
		{"in a handle of its own", wild + "web caddy.handle=@x\nweb caddy.handle.reverse_proxy={{upstreams}}", "x." + open, ""},
		{"a host outside the site", "web caddy=a.example\nweb caddy.@x.host=b.example\nweb caddy.reverse_proxy=@x {{upstreams}}", "", "no reverse_proxy"},
		{"a wildcard on another port", "web caddy=*.a.example:8443\nweb caddy.@x.host=x.a.example\nweb caddy.reverse_proxy=@x {{upstreams}}", "", "not a route"},
		{"one guarded host of a wildcard", wild + "web caddy.reverse_proxy={{upstreams}}\n" + login + "web caddy.basic_auth=@x", "", "one host of a wildcard"},
		{"a matcher of two services", wild + "web caddy.reverse_proxy=@x {{upstreams}}\ndb caddy=*.a.example\ndb caddy.@x.remote_ip=::1", "", "the matcher"},
		{"a login", sso + caddyWeb + "web caddy.forward_auth=sso:9091\nweb caddy.forward_auth.uri=/v\nweb caddy.forward_auth.copy_headers=A B", open + " auth=https://sso.example/v auth-headers=A,B | " + ssoRoute, ""},
		{"a login without a path", caddyWeb + "web caddy.forward_auth=id.example", "", "one uri"},
		{"a redirect", "web caddy=a.example\nweb caddy.redir=https://b.example{uri} permanent", "a.example redirect=b.example", ""},
		{"a redirect that hides a path", caddyWeb + "web caddy.redir=/admin/* /", "", "keeps the path"},
		{"a snippet of the file", caddyWeb + "web caddy.import=s\ndb caddy=(s)\ndb caddy.basicauth.ann=HASH\ndeclare snippet s harmless", open + " password=db.caddy.basicauth", ""},
		{"one that imports itself", "web caddy=a.example\nweb caddy.import=s\ndb caddy=(s)\ndb caddy.import=s", "", "import each other"},
		{"a snippet from elsewhere", caddyWeb + "web caddy.import=s", "", "clusterctl ingress declare snippet s allow="},
		{"a declared one", caddyWeb + "web caddy.import=s\ndeclare snippet s password=p certificate=cluster", open + " password=p certificate=cluster", ""},
		{"with arguments", caddyWeb + "web caddy.import=s admins\ndeclare snippet s harmless", "", "this directive"},
		{"a second line in a value", caddyWeb + "web caddy.header=A b\rimport auth", "", "this directive"},
		{"a rewrite", "web caddy=a.example\nweb caddy.handle_path=/x/*\nweb caddy.handle_path.reverse_proxy={{upstreams}}", "", "this directive"},
	})
}

func TestStickyLabels(t *testing.T) {
	const cookie = plainSite + "web S.a.loadbalancer.sticky.cookie"
	const policy = caddyWeb + "web caddy.reverse_proxy.lb_policy="
	checkConversions(t, []conversion{
		{"Traefik's", cookie + "=true", "a.example sticky=yes", ""},
		{"turned off", cookie + "=false", "a.example", ""},
		{"with a name", cookie + ".name=lb", "a.example sticky=yes", cookieSettings},
		{"Caddy's", policy + "cookie", "a.example port=80 sticky=yes", ""},
		{"with a secret", policy + "cookie lb hunter2", "a.example port=80 sticky=yes", cookieSettings},
		{"by address", policy + "ip_hash", "", "this directive"},
	})
}
