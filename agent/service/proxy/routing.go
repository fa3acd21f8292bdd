package proxy

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/affinity"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// routing is a table, arranged for requests. It is never changed.
type routing struct {
	table     *ingress.Table
	hosts     map[route.Host][]*target // the longest path first
	instances map[instanceKey]*instance
}

// target is a route of one table.
type target struct {
	path       string
	loosePath  string
	foldedPath string // only with an access rule
	guard      *accessrule.Checker
	reserved   accessrule.Headers // removed from its requests
	redirect   route.Host
	preflight  route.Origins
	stopped    bool
	confirm    *confirmCounters // nil: it lacks confirm=
	confirmGet bool             // all methods may change data
	all, ready []*instance
	affinity   *affinity.Plan[*instance] // nil: any instance may get any request
	change     ingress.Change
	*counters

	confirmsStreams bool // each message of a WebSocket or of gRPC waits
}

func (t *target) isTCP() bool { return t.allRequests.Route.Host.IsTCP() }

// newRouting takes instances and counters from old, where it has them.
func newRouting(table *ingress.Table, old *routing, newInstance func(instanceKey) *instance) *routing {
	r := &routing{table: table, hosts: make(map[route.Host][]*target, len(table.Hosts)), instances: map[instanceKey]*instance{}}
	for host := range table.AllHosts {
		before := map[string]target{}
		for _, t := range old.hosts[host.Name] {
			before[t.path] = *t
		}
		for _, from := range host.Routes {
			t := &target{path: from.Path, stopped: from.Stopped, redirect: from.Redirect, counters: before[from.Path].counters}
			t.change = from.Change
			t.guard = accessrule.New(from, before[from.Path].guard)
			if t.isGuarded() {
				t.preflight = from.Preflight
				t.foldedPath, _ = accessrule.Fold(from.Path)
			}
			if from.Confirm {
				t.confirm = cmp.Or(before[from.Path].confirm, &confirmCounters{})
				t.confirmGet = from.ConfirmGet
				t.confirmsStreams = from.ConfirmAlways
			}
			t.loosePath, _ = loosen(from.Path)
			if t.counters == nil {
				t.counters = newCounters(route.Route{Host: host.Name, Path: from.Path})
			}
			for _, i := range from.Instances {
				key := instanceKey{i.InstanceID, i.Address, i.HTTPS, i.ByUnit, i.ProxyProtocol}
				if r.instances[key] = cmp.Or(r.instances[key], old.instances[key]); r.instances[key] == nil {
					r.instances[key] = newInstance(key)
				}
				r.instances[key].setRelayed(i.Relayed)
				r.instances[key].setTrial(i)
				if t.all = append(t.all, r.instances[key]); i.Ready {
					t.ready = append(t.ready, r.instances[key])
				}
			}
			t.affinity = affinity.New(from, t.ready)
			r.hosts[host.Name] = append(r.hosts[host.Name], t)
		}
		slices.SortFunc(r.hosts[host.Name], func(a, b *target) int { return len(b.path) - len(a.path) })
	}
	r.reserveHeaders()
	return r
}

// targets yields all routes.
func (r *routing) targets(yield func(*target) bool) {
	for _, targets := range r.hosts {
		for _, t := range targets {
			if !yield(t) {
				return
			}
		}
	}
}

func (r *routing) trusts(addr netip.Addr) bool {
	return r.table != nil && slices.ContainsFunc(r.table.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// hostOf returns the name in a Host header. It is empty if the header has none, or an address.
func hostOf(header string) route.Host {
	if strings.HasPrefix(header, "[") {
		return ""
	}
	name, _, _ := strings.Cut(header, ":")
	if name != "" && name[len(name)-1] <= '9' && net.ParseIP(name) != nil {
		return ""
	}
	return route.Host(strings.ToLower(strings.TrimSuffix(name, ".")))
}

// routesOf returns the routes of a host, or else those of its wildcard. A name that has any is
// well-formed, and safe to redirect to.
func (r *routing) routesOf(host route.Host) []*target {
	if host.IsWildcard() || host.IsTCP() {
		return nil
	}
	if targets := r.hosts[host]; targets != nil {
		return targets
	}
	if _, err := route.ParseHost(string(host)); err != nil {
		return nil
	}
	return r.hosts[host.Wildcard()]
}

// match returns the route with the longest path that covers u.
//
// The path is passed on unchanged, and programs differ in how they read it. So it must lead to the
// same route when it is read strictly and when it is read as loosely as any program does.
func match(targets []*target, u *url.URL) (*target, *refusal) {
	if len(targets) == 1 && targets[0].path == "/" && !targets[0].guard.HasAuth() { // an authentication service has rules for paths, too
		return targets[0], nil
	}
	strict := u.Path
	if u.RawPath != "" { // an encoded slash is part of its segment
		strict, _ = url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(u.RawPath, "%2F", "%252F"), "%2f", "%252f"))
	}
	loose, climbs := loosen(u.Path)
	i := slices.IndexFunc(targets, func(t *target) bool { return covers(t.path, strict) })
	switch {
	case climbs, i != slices.IndexFunc(targets, func(t *target) bool { return covers(t.loosePath, loose) }):
		return nil, ambiguousPath
	case i < 0:
		return nil, unknownRoute
	}
	return targets[i].amongGuards(targets, u)
}

func covers(prefix, path string) bool {
	rest, ok := strings.CutPrefix(path, prefix)
	return ok && (prefix == "/" || rest == "" || rest[0] == '/')
}

// loosen reads backslashes in a decoded path as slashes, and drops empty segments, single dots and
// parameters. It reports whether a segment is "..".
func loosen(path string) (loose string, climbs bool) {
	if !strings.ContainsAny(path, `\;`) && !strings.Contains(path, "//") && !strings.Contains(path, "/.") {
		return path, false
	}
	var kept []string
	for segment := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' || c == '\\' }) {
		if segment, _, _ = strings.Cut(segment, ";"); segment != "" && segment != "." {
			kept = append(kept, segment)
		}
	}
	return "/" + strings.Join(kept, "/"), slices.Contains(kept, "..")
}
