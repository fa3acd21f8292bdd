package routes

import (
	"cmp"
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// importsMax bounds the imports of a site, which may be circular.
const importsMax = 100

var (
	caddyPort = regexp.MustCompile(`(.):(?:80|443)$`)
	// upstreams is the container itself, with a protocol and a port.
	upstreams     = whole(`"?\{\{\s*upstreams(?:\s+([a-z]\w*))?(?:\s+(\d+))?\s*\}\}"?`)
	caddyRedirect = whole(`(?:https?|\{scheme\})://([^/\s]+)\{uri\}(?: (permanent|301|308)| temporary| 302| 307)?`)
	// These lines of a reverse_proxy block change nothing, or ask for HTTPS.
	proxyDefault = whole(`(?i)flush_interval \S+|transport http|header_up (host|x-real-ip|x-forwarded-(for|proto|host)) \{[\w.]+\}`)
	proxyTLS     = whole(`transport http (tls|tls_insecure_skip_verify)`)
)

// site is one address of caddy-docker-proxy, which merges the blocks that services have for it.
type site struct {
	Project
	address  string
	snippets map[string][]*directive
	imports  int
	matchers map[string]*directive // nil for a name with two definitions

	whole   Wish // what holds for all its routes
	targets []Wish
	guards  []Wish
}

// caddy returns the wishes of caddy-docker-proxy's labels, by service.
func (p Project) caddy() map[string][]Wish {
	var addresses []string
	blocks, snippets := map[string][]*directive{}, map[string][]*directive{}
	for _, s := range p.Services {
		for _, b := range siteBlocks(s) {
			for _, address := range list(strings.Join(b.args, " ")) { // global options have none
				if address[0] == '(' {
					snippets[address] = append(snippets[address], b.block...)
					break
				}
				address = strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(address), "https://"), "http://")
				if address = caddyPort.ReplaceAllString(strings.TrimSuffix(address, "/"), "$1"); blocks[address] == nil {
					addresses = append(addresses, address)
				}
				blocks[address] = append(blocks[address], b)
			}
		}
	}
	wishes := map[string][]Wish{}
	for _, address := range addresses {
		s := &site{Project: p, address: address, snippets: snippets, matchers: map[string]*directive{}}
		for _, w := range s.wishes(blocks[address]) {
			wishes[w.Service] = append(wishes[w.Service], w)
		}
	}
	return wishes
}

func (s *site) wishes(blocks []*directive) []Wish {
	if strings.Contains(s.address, "/") {
		s.whole = s.whole.blocked(blocks[0].key, "a path in a site's address is not understood")
	}
	var all []*directive
	for _, b := range blocks {
		all = append(all, s.expand(b.block)...)
	}
	for _, d := range all {
		s.read(d, scope{})
	}
	if len(s.targets) == 0 {
		s.whole = s.whole.blocked(blocks[0].key, "it has no reverse_proxy to {{upstreams}}")
		s.targets = []Wish{Wish{Service: blocks[0].service}.to(s.address)}
	}
	for _, guard := range s.guards {
		s.split(guard)
	}
	for i, w := range s.targets {
		if s.whole.Obstacle != "" {
			w.Key, w.Obstacle, w.Fix = s.whole.Key, s.whole.Obstacle, s.whole.Fix
		}
		for _, guard := range s.guards {
			if folded(guard).matches(folded(w).Route) {
				w = w.and(guard.Key, guard)
			}
		}
		w.Declared = s.whole.Declared
		w.Notes = slices.Concat(w.Notes, s.whole.Notes)
		s.targets[i] = w.and(w.Key, s.whole)
	}
	return s.targets
}

// folded returns the wish with its path in lower case, as Caddy compares it.
func folded(w Wish) Wish {
	w.Route.Path = strings.ToLower(w.Route.Path)
	return w
}

// split gives the guarded part of a target a route of its own.
func (s *site) split(guard Wish) {
	for _, w := range slices.Clone(s.targets) {
		part := route.Route{Host: w.Route.Host, Path: guard.Route.Path}
		isCloser := func(other Wish) bool { return covers(other.Route, part) && len(other.Route.Path) > len(w.Route.Path) }
		switch {
		case !w.sharesHost(guard):
		case !guard.Route.Host.Includes(w.Route.Host):
			s.whole = s.whole.blockedUntil(guard.Key, "it protects one host of a wildcard", "give that host a site of its own")
		case !covers(folded(w).Route, folded(Wish{Route: part}).Route), slices.ContainsFunc(s.targets, isCloser):
		case !covers(w.Route, part):
			s.whole = s.whole.blockedUntil(guard.Key, "its path differs in case from that of "+w.Key, "write them alike")
		case w.Route != part, guard.loose && !w.loose:
			w.Key, w.Route, w.loose = guard.Key, part, guard.loose
			s.targets = append(s.targets, w)
		}
	}
}

// expand returns a block with the project's snippets in the place of their imports, and takes its named matchers out.
func (s *site) expand(block []*directive) (all []*directive) {
	for _, d := range block {
		snippet := s.snippets["("+strings.Join(d.args, " ")+")"]
		switch isImport := d.name == "import" && snippet != nil && d.block == nil; {
		case isImport && s.imports == importsMax:
			s.whole = s.whole.blockedUntil(d.key, "its snippets import each other, or are too many", "correct their labels")
		case isImport:
			s.imports++
			all = append(all, s.expand(snippet)...)
		case strings.HasPrefix(d.name, "@"):
			name := strings.TrimSuffix(d.name, disputed)
			other, twice := s.matchers[name]
			isSame := !twice || other != nil && slices.EqualFunc(other.lines(), d.lines(), slices.Equal)
			s.matchers[name] = d
			if !isSame || name != d.name {
				s.matchers[name] = nil
			}
		default:
			all = append(all, d)
		}
	}
	return all
}

// matched narrows a scope by the matcher of a directive, and returns its other arguments.
func (s *site) matched(d *directive, in scope) (_ scope, args []string, understood bool) {
	switch {
	case len(d.args) == 0, d.name == "import", !strings.ContainsAny(d.args[0][:1], "*/@"):
		return in, d.args, true
	case d.args[0] == "*":
		understood = true
	case d.args[0][0] == '/':
		understood = in.narrow([]string{"path", d.args[0]})
	case s.matchers[d.args[0]] != nil:
		understood = !slices.ContainsFunc(s.matchers[d.args[0]].lines(), func(line []string) bool { return !in.narrow(line) })
	}
	return in, d.args[1:], understood
}

func (s *site) read(d *directive, in scope) {
	switch d.name {
	case "tls":
		s.tls(d)
		return
	case "encode":
		s.whole.Notes = s.whole.without(d.key, "compression").Notes
		return
	case "header", "log":
		s.whole = s.whole.without(d.key, "the directive "+d.name)
		return
	}
	in, args, understood := s.matched(d, in)
	w := Wish{Service: d.service, Key: d.key}
	switch {
	case !understood:
		s.whole = s.whole.unknown(d.key, "the matcher of this directive")
	case isOneOf(d.name, "handle route") && len(args) == 0 && d.block != nil:
		s.group(d, in)
	case d.name == "reverse_proxy":
		s.addTarget(reverseProxy(w, d, args), in)
	case d.name == "redir" && d.block == nil:
		s.redirect(w, args, in)
	case d.name == "import" && len(args) == 1 && d.block == nil:
		s.addGuard(s.declared(w, d.key, declare.Snippet, args[0], "the snippet "+args[0]+" is defined elsewhere, and may be its authentication"), in)
	case isOneOf(d.name, "basicauth basic_auth"):
		s.addGuard(s.basicAuth(w, d), in)
	case d.name == "forward_auth" && len(args) == 1:
		s.addGuard(s.forwardAuth(w, d, args[0]), in)
	case isOneOf(d.name, "abort respond error") && in.others != nil && in.callers == nil:
		s.addGuard(w.allowing(d.key, in.others), in)
	default:
		s.whole = s.whole.unknown(d.key, "this directive")
	}
}

// group reads a handle or a route. One that leads nowhere keeps its requests from the other handles.
func (s *site) group(d *directive, in scope) {
	targets, block := len(s.targets), s.expand(d.block)
	for _, inner := range block {
		s.read(inner, in)
	}
	refuses := slices.ContainsFunc(block, func(inner *directive) bool { return isOneOf(inner.name, "abort respond error") })
	if len(s.targets) == targets && !refuses {
		s.whole = s.whole.unknown(d.key, "this directive")
	}
}

func (s *site) tls(d *directive) {
	s.whole.ClusterCertificate = s.whole.ClusterCertificate || slices.Equal(d.args, []string{"internal"})
	for _, inner := range d.block {
		if !isOneOf(inner.name, "ca dns resolvers propagation_delay propagation_timeout") {
			s.whole = s.whole.unknown(inner.key, "this directive")
		}
	}
}

// spread returns the wish for each host and path of a scope. Its obstacle is that of the whole site.
func (s *site) spread(w Wish, in scope) []Wish {
	hosts := in.hosts
	if hosts == nil {
		hosts = []string{s.address}
	}
	paths, _ := in.prefixes()
	wishes := w.each(hosts, paths)
	for _, one := range wishes {
		s.whole = s.whole.blockedUntil(one.Key, one.Obstacle, one.Fix)
	}
	own := Wish{}.to(s.address).Route.Host
	return those(wishes, func(one Wish) bool { return own == "" || one.sharesHost(Wish{Route: route.Route{Host: own}}) })
}

func (s *site) addTarget(w Wish, in scope) {
	if _, same := in.prefixes(); !same || in.others != nil {
		w = w.unknown(w.Key, "the matcher of this directive")
	}
	if own := w.to(s.address); own.Obstacle != "" { // also if a matcher names the host
		w = w.blockedUntil(own.Key, own.Obstacle, own.Fix)
	} else if strings.Contains(strings.Join(in.hosts, ""), "*") {
		w = w.unknown(w.Key, "the wildcard in its matcher")
	}
	if in.callers != nil {
		w = w.allowing(w.Key, in.callers)
	}
	s.targets = append(s.targets, s.spread(w, in)...)
}

func (s *site) addGuard(w Wish, in scope) {
	if w.needsCredentials() && len(in.callers)+len(in.others) > 0 {
		s.whole = s.whole.noting(w.Key, "the ingress asks all callers to authenticate, whatever their address; for an exception, use a second host name")
	}
	s.whole.Declared = s.whole.Declared || w.Declared
	s.guards = append(s.guards, s.spread(w, in)...)
}

func reverseProxy(w Wish, d *directive, args []string) Wish {
	found := upstreams.FindStringSubmatch(strings.Join(args, " "))
	if found == nil {
		return w.unknown(d.key, "this directive")
	}
	w = w.speaking(d.key, found[1]).at(d.key, cmp.Or(found[2], map[string]string{"https": "443"}[found[1]], "80"))
	for _, inner := range d.block {
		for _, words := range inner.lines() {
			switch line := inner.name + " " + strings.Join(words, " "); {
			case proxyTLS.MatchString(line):
				w.HTTPS = true
			case inner.name == "lb_policy" && len(words) > 0 && words[0] == "cookie":
				w.Sticky = true
				if len(words) > 1 {
					w = w.without(inner.key, cookieSettings)
				}
			case inner.name == "header_down":
				w = w.without(inner.key, "the directive header_down")
			case !proxyDefault.MatchString(line):
				w = w.unknown(inner.key, "this directive")
			}
		}
	}
	return w
}

func (s *site) redirect(w Wish, args []string, in scope) {
	switch found := caddyRedirect.FindStringSubmatch(strings.Join(args, " ")); {
	case found == nil, len(in.paths)+len(in.callers)+len(in.others) > 0:
		s.whole = s.whole.blocked(w.Key, "it is not a redirect to another host that keeps the path, as https://HOST{uri} is")
	case found[1] == s.address, found[1] == "{host}": // to HTTPS
	case found[2] == "":
		s.addTarget(w.with(w.Key, "redirect="+found[1]).noting(w.Key, permanentNote), in)
	default:
		s.addTarget(w.with(w.Key, "redirect="+found[1]), in)
	}
}

func (s *site) basicAuth(w Wish, d *directive) Wish {
	var users []string
	for _, user := range d.block {
		hash := strings.Trim(strings.Join(user.args, " "), `"`)
		if decoded, err := base64.StdEncoding.DecodeString(hash); err == nil { // as early releases of Caddy 2 wanted it
			hash = string(decoded)
		}
		users = append(users, user.name+":"+hash)
	}
	name := d.key
	if len(d.block) > 0 { // without the first user's name
		name = d.block[0].key[:strings.LastIndex(d.block[0].key, ".")]
	}
	return w.withUsers(d.key, s.SecretName(d.service+"/"+strings.ReplaceAll(name, ".", "/")), users)
}

func (s *site) forwardAuth(w Wish, d *directive, address string) Wish {
	var uri, headers []string
	for _, inner := range d.block {
		switch line := inner.name + " " + strings.Join(inner.args, " "); {
		case inner.block != nil:
			return w.unknown(inner.key, "this directive")
		case inner.name == "uri":
			uri = append(uri, inner.args...)
		case inner.name == "copy_headers":
			headers = append(headers, inner.args...)
		case inner.name != "trusted_proxies" && !proxyDefault.MatchString(line):
			return w.unknown(inner.key, "this directive")
		}
	}
	if len(uri) != 1 || uri[0][0] != '/' {
		return w.blockedUntil(d.key, "forward_auth does not have one uri", "write the path that checks a request")
	}
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return s.asking(w, d.key, address+uri[0], headers)
}
