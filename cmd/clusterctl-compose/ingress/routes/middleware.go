package routes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// middleware is a definition in Traefik's labels.
type middleware struct {
	kind     string // empty if its labels contradict each other
	settings map[string]string
}

// middlewares are those that the labels of a project define.
type middlewares struct {
	Project
	defined map[string]middleware
}

func (p Project) middlewares() middlewares {
	all := middlewares{p, map[string]middleware{}}
	for _, s := range p.Services {
		t := traefikOf(s.Labels)
		for _, name := range t.names("http.middlewares.") {
			m := t.middleware("http.middlewares." + name + ".")
			if t.isDisabled() && m.kind != "redirectscheme" { // Traefik takes the name from elsewhere
				continue
			}
			if other, twice := all.defined[name]; twice && !m.isLike(other) {
				m.kind = ""
			}
			all.defined[name] = m
		}
	}
	return all
}

func (m middleware) isLike(other middleware) bool {
	return m.kind == other.kind && (m.kind == "redirectscheme" || maps.Equal(m.settings, other.settings))
}

func (t traefikLabels) middleware(prefix string) middleware {
	kinds := t.names(prefix)
	if len(kinds) != 1 {
		return middleware{}
	}
	m := middleware{kinds[0], map[string]string{}}
	for _, key := range t.below(prefix + m.kind + ".") {
		if m.settings[key] = t.values[prefix+m.kind+"."+key]; strings.Contains(m.settings[key], disputed) {
			return middleware{}
		}
	}
	return m
}

// knownSettings has the kinds in which another setting may keep callers out, or hide a header from the program.
var knownSettings = map[string]*regexp.Regexp{
	"chain":         whole(`middlewares`),
	"ipallowlist":   whole(`sourcerange|rejectstatuscode`),
	"ipwhitelist":   whole(`sourcerange`),
	"basicauth":     whole(`users|usersfile|realm|removeheader`),
	"forwardauth":   whole(`address|trustforwardheader|authresponseheaders|maxresponsebodysize`),
	"redirectregex": whole(`regex|replacement|permanent`),
	"headers": whole(`(customresponseheaders\.|accesscontrol|sts|ssl|contentsecuritypolicy).*|customrequestheaders\.x-forwarded-(proto|ssl|port|scheme)` +
		`|addvaryheader|forcestsheader|framedeny|customframeoptionsvalue|contenttypenosniff|browserxssfilter|custombrowserxssvalue` +
		`|(referrer|feature|permissions)policy|publickey|hostsproxyheaders|isdevelopment`),
}

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

// chain applies the middlewares of one router.
type chain struct {
	middlewares
	key       string
	open      map[string]bool // true while a middleware is being applied, and false afterwards
	redirects []string        // the middlewares whose meaning depends on the host
}

func (c *chain) applyAll(w Wish, names string) Wish {
	for name := range strings.SplitSeq(names, ",") {
		name = strings.TrimSpace(name)
		switch isOpen, seen := c.open[ofLabels(name)]; {
		case name == "":
			w = w.blockedUntil(c.key, emptyName, "set the variable")
		case isOpen:
			w = w.blockedUntil(c.key, "the chain "+name+" contains itself", "correct its label")
		case !seen:
			c.open[ofLabels(name)] = true
			w = c.apply(w, name)
			c.open[ofLabels(name)] = false
		}
	}
	return w
}

func (c *chain) apply(w Wish, name string) Wish {
	m, defined := c.defined[ofLabels(name)]
	what := "the middleware " + name
	for _, setting := range slices.Sorted(maps.Keys(m.settings)) {
		if known := knownSettings[m.kind]; known != nil && !known.MatchString(setting) {
			return c.declaredGuard(w, c.key, declare.Middleware, name, setting+" of "+what+mayGuard)
		}
	}
	if !defined || strings.Contains(ofLabels(name), "@") {
		return c.declared(w, c.key, declare.Middleware, name, what+" is defined elsewhere, and may be its authentication")
	}
	switch m.kind {
	case "":
		return w.blockedUntil(c.key, what+" has two definitions", "keep one of them")
	case "redirectscheme":
		w.upgrades = true
		return w
	case "redirectregex":
		c.redirects = append(c.redirects, name)
		return w
	case "chain":
		return c.applyAll(w, m.settings["middlewares"])
	case "headers":
		return w.without(c.key, "the headers of "+what+" ("+strings.Join(slices.Sorted(maps.Keys(m.settings)), ", ")+")")
	case "compress", "retry", "circuitbreaker", "contenttype":
		return w.without(c.key, what+" ("+m.kind+")")
	case "ratelimit", "inflightreq", "buffering", "errors":
		return c.declared(w, c.key, declare.Middleware, name, "the ingress has nothing like "+what+" ("+m.kind+")")
	case "stripprefix", "stripprefixregex", "addprefix", "replacepath", "replacepathregex":
		return w.blockedUntil(c.key, what+" rewrites paths, and the ingress does not", "give the service a host name of its own, or tell the program its path")
	}
	return c.guardOrDeclared(w, name, m)
}

// guardOrDeclared lets a declared guard stand in for one that can't be converted.
func (c *chain) guardOrDeclared(w Wish, name string, m middleware) Wish {
	guard := c.guard(name, m)
	switch {
	case guard.Obstacle == "":
		return w.and(c.key, guard)
	case c.declaresGuard(declare.Middleware, name):
		return c.declared(w, c.key, declare.Middleware, name, "")
	}
	return w.blockedUntil(c.key, "the middleware "+name+": "+guard.Obstacle, cmp.Or(guard.Fix, declareFix(declare.Middleware, name, otherGuards)))
}

func (c *chain) guard(name string, m middleware) (w Wish) {
	switch m.kind {
	case "ipallowlist", "ipwhitelist":
		return w.allowing(c.key, list(m.settings["sourcerange"]))
	case "forwardauth":
		return c.asking(w, c.key, m.settings["address"], list(m.settings["authresponseheaders"]))
	case "basicauth":
		users := strings.Split(m.settings["users"], ",")
		if file, given := m.settings["usersfile"]; given {
			text, err := c.ReadFile(file)
			if err != nil {
				what, _ := suggest.Split(err)
				return w.blocked(c.key, what)
			}
			users = append(users, strings.Split(string(text), "\n")...)
		}
		return w.withUsers(c.key, c.SecretName(ofLabels(name)), users)
	}
	return w.unknown(c.key, "its kind "+m.kind)
}

// hostPattern matches the expressions that look only at the scheme and the host of a URL.
var hostPattern = whole(`\^?http(s\??)?:(\\?/){2}(\((\?:)?www\\?\.\)\??)?([\w-]|\\?\.)*(\\?/\??)?\(\.[*+]\)\$?`)

// redirect applies the redirects to a wish that has its host.
func (c *chain) redirect(w Wish) Wish {
	for _, name := range c.redirects {
		settings := c.defined[ofLabels(name)].settings
		host, understood := redirectedHost(string(w.Route.Host), settings["regex"], settings["replacement"])
		w.exception = false
		switch {
		case !understood || w.Route.Host.IsWildcard():
			return w.blocked(c.key, "the middleware "+name+" is not a redirect to another host that keeps the path")
		case host == string(w.Route.Host):
			w.upgrades = true
		case settings["permanent"] == "true":
			return w.with(c.key, "redirect="+host)
		default:
			return w.with(c.key, "redirect="+host).noting(c.key, permanentNote)
		}
	}
	return w
}

const permanentNote = "the ingress redirects permanently, which browsers remember; if that is wrong, let the program redirect"

// redirectedHost returns where the requests for a host go, which may be the host itself.
func redirectedHost(host, pattern, replacement string) (target string, understood bool) {
	re, err := regexp.Compile(pattern)
	if err != nil || !hostPattern.MatchString(pattern) {
		return "", false
	}
	for _, uri := range []string{"/", "/a/b.c?d=e"} {
		_, to, _ := strings.Cut(re.ReplaceAllString("https://"+host+uri, replacement), "://")
		to, keepsPath := strings.CutSuffix(to, uri)
		if !keepsPath || differ(target, to) {
			return "", false
		}
		target = to
	}
	return target, true
}
