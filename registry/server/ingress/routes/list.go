package routes

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/authroute"
	serverroute "github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Certificates returns a function that describes the certificates of a table's hosts.
type Certificates func(*status.Snapshot, *ingress.Table) func(ingress.Host) ingress.Certificate

func (h handlers) list(r *serverroute.Request, _ api.None) (*ingress.List, error) {
	return h.describe(r.Context(), r.Caller, true)
}

// describe lists the routes that the caller sees. While the ingress is disabled, that means reading
// all units, which it does only with evenDisabled.
func (h handlers) describe(ctx context.Context, caller control.Caller, evenDisabled bool) (*ingress.List, error) {
	known, err := h.Recent(ctx)
	if err != nil {
		return nil, err
	}
	list := &ingress.List{Routes: []ingress.RouteState{}, Stale: known.Stale}
	var table *ingress.Table
	err = h.directory.read(ctx, known, func(p *status.Snapshot) error {
		if x := h.directory.index; x != nil {
			list.Enabled, list.Routes, table, known = true, x.describe(p, caller.Sees), &h.directory.edition.table, p
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case list.Enabled:
		addCertificates(list.Routes, table, h.certificates(known, table))
		for _, warning := range h.machineWarnings(ctx, known, list.Routes) {
			list.Warn(ingress.ProblemIngress+" cut off", warning)
		}
		if !caller.IsDeployer() {
			warnOfWildcards(list, table, h.certificates(known, table))
		}
	case evenDisabled:
		list.Routes = describeDisabled(known, h.directory.open, caller.Sees)
	}
	if scope := h.seen.Scope(); scope != nil {
		for i := range list.Routes {
			mask(&list.Routes[i], scope.Mask)
		}
	}
	return list, nil
}

// machineWarnings asks the proxies only if a route has an access rule, which they may have missed.
func (h handlers) machineWarnings(ctx context.Context, p *status.Snapshot, routes []ingress.RouteState) []string {
	if !slices.ContainsFunc(routes, func(r ingress.RouteState) bool { return r.Guards != "" }) {
		return nil
	}
	return h.gaps(ctx, p).Warnings()
}

// addCertificates asks once for each host that has a served route, or one that its access rules close.
func addCertificates(routes []ingress.RouteState, table *ingress.Table, describe func(ingress.Host) ingress.Certificate) {
	served := map[route.Host][]*ingress.RouteState{}
	for i, r := range routes {
		if !r.Unserved || r.Guards != "" {
			served[r.Host] = append(served[r.Host], &routes[i])
		}
	}
	for _, h := range table.Hosts {
		if len(served[h.Name]) == 0 {
			continue
		}
		certificate := describe(h)
		for _, r := range served[h.Name] {
			r.Certificate = certificate
		}
	}
}

func mask(r *ingress.RouteState, mask func(string) string) {
	r.Problem, r.Certificate.Problem = mask(r.Problem), mask(r.Certificate.Problem)
	r.Pause = mask(r.Pause)
	r.Datasets = nil
	for i := range r.Warnings {
		r.Warnings[i] = mask(r.Warnings[i])
	}
	for i := range r.Instances {
		r.Instances[i].Why = mask(r.Instances[i].Why)
	}
}

// describeDisabled lists the routes with an index that is not kept.
func describeDisabled(p *status.Snapshot, open OpenSecret, sees func(set string) bool) []ingress.RouteState {
	x := newIndex(p, open)
	x.update(p)
	all := x.describe(p, sees)
	for i := range all {
		refuse(&all[i], disabled)
	}
	return all
}

// describe lists the routes of the sets that a caller sees.
func (x *index) describe(p *status.Snapshot, sees func(set string) bool) []ingress.RouteState {
	all := []ingress.RouteState{}
	for _, h := range x.hosts {
		sets := map[string][]*routed{}
		for _, u := range h.claimants() {
			if sees(u.set) {
				sets[u.set] = append(sets[u.set], u)
			}
		}
		for set, units := range sets {
			for path, units := range byPath(h.name, units) {
				r := describeRoute(p, route.Route{Host: h.name, Path: path}, units)
				if set != h.owner {
					refuse(&r, takenBy(h, sees))
				} else {
					x.addGuards(&r, h, path)
					addConfirm(p, &r, h, path)
				}
				all = append(all, r)
			}
		}
		if sees(h.owner) {
			all = append(all, x.lostRoutes(h)...)
		}
	}
	slices.SortFunc(all, func(a, b ingress.RouteState) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Set, b.Set))
	})
	x.warnOfAuthServices(all)
	return all
}

// warnOfAuthServices marks the routes with ready instances whose auth= gets no answer, or may get none.
func (x *index) warnOfAuthServices(all []ingress.RouteState) {
	down := map[string]string{}
	for _, r := range all {
		if !r.Unserved && r.Problem != "" {
			down[r.Name] = r.Problem
		}
	}
	for i, r := range all {
		if r.Ready == 0 || r.Guards == "" {
			continue
		}
		for _, entry := range x.hosts[r.Host].entry.Routes {
			site := route.Route{Host: r.Host, Path: entry.Path}
			if entry.Auth.URL == "" || site.String() != r.Name {
				continue
			}
			service, _ := authroute.Table(x.paths).Find(site, entry.Auth.URL) // addGuards has reported an error
			if doubt := authroute.Doubt(service, entry.Auth.URL); doubt != "" {
				all[i].Warn("auth doubtful", doubt)
			} else if why := down[service.String()]; why != "" {
				all[i].Warn("auth down", "it refuses everybody, because auth= asks "+service.String()+": "+why)
			}
		}
	}
}

// addGuards copies the access rules in force from the host's entry.
func (x *index) addGuards(r *ingress.RouteState, h *host, path string) {
	entry := h.entry.Routes[slices.IndexFunc(h.entry.Routes, func(r ingress.Route) bool { return r.Path == path })]
	r.Guards = entry.Guards
	if entry.Refused != "" {
		refuse(r, entry.Refused)
	} else if entry.Auth.URL != "" {
		if _, err := authroute.Table(x.paths).Find(route.Route{Host: h.name, Path: path}, entry.Auth.URL); err != nil {
			refuse(r, "auth= can't be asked: "+err.Error())
		}
	}
}

// paths is an [authroute.Table].
func (x *index) paths(name route.Host) (all []authroute.Path) {
	if h := x.hosts[name]; h != nil {
		for _, r := range h.entry.Routes {
			all = append(all, authroute.Path{Path: r.Path, NeedsCredentials: r.Passwords != "" || r.Auth.URL != "", Redirects: r.Redirect != ""})
		}
	}
	return all
}

// lostRoutes describes the guarded routes that no unit has since a restore.
func (x *index) lostRoutes(h *host) (all []ingress.RouteState) {
	for _, was := range h.lost {
		hasUnit := slices.ContainsFunc(h.unitGuards, func(g ingress.PathAccessRules) bool { return g.Path == was.Path })
		if hasUnit || h.hasGuards(was) {
			continue
		}
		r := ingress.RouteState{Name: route.Route{Host: h.name, Path: was.Path}.String(), Host: h.name, Set: h.owner, Units: []unit.Name{}, Instances: []ingress.InstanceState{}}
		x.addGuards(&r, h, was.Path)
		all = append(all, r)
	}
	return all
}

// addPorts names the ports of the units' files. Where a file leaves that to its machine, it names
// those that the ingress calls.
func addPorts(r *ingress.RouteState, name route.Route, units []*routed) {
	for _, u := range units {
		c := claimsOn(name, u)[0]
		r.HTTPS = r.HTTPS || c.HTTPS
		if port := cmp.Or(c.Port, u.port); port != 0 {
			r.Ports = append(r.Ports, port)
			continue
		}
		for _, in := range instancesOf(name, []*routed{u}) {
			if in.Address.IsValid() {
				r.Ports = append(r.Ports, in.Address.Port())
			}
		}
	}
	slices.Sort(r.Ports)
	r.Ports = slices.Compact(r.Ports)
}

func takenBy(h *host, sees func(set string) bool) string {
	owner := "another application"
	if sees(h.owner) {
		owner = string(inSet(h.claimants(), h.owner)[0].name) + " of another application"
	}
	return "its host belongs to " + owner + ", which named it first; remove Route= from one of them"
}

// refuse marks a route as not served.
func refuse(r *ingress.RouteState, why string) {
	r.Problem, r.Unserved, r.Ready = why, true, 0
	for i := range r.Instances {
		in := &r.Instances[i]
		in.Ready, in.Why = false, cmp.Or(in.Why, "its route is not served")
	}
}

func describeRoute(p *status.Snapshot, name route.Route, units []*routed) ingress.RouteState {
	r := ingress.RouteState{Name: name.String(), Host: name.Host, Set: units[0].set, Instances: []ingress.InstanceState{}}
	for _, u := range units {
		r.Units = append(r.Units, u.name)
	}
	if hasVersion(claimsOn(name, units...), rolledBack) {
		r.Warn("kept guards", "it keeps the access rules of a version that was rolled back; apply a corrected version"+dropAdvice(name))
	}
	if r.Redirect = redirectOf(name, units); r.Redirect != "" {
		return r
	}
	addPorts(&r, name, units)
	for _, in := range instancesOf(name, units) {
		if !in.Wanted && !in.Address.IsValid() {
			continue
		}
		state := ingress.InstanceState{Unit: in.Unit, Address: in.Address, Ready: in.ready, Unusable: in.Unusable,
			MachineName: api.MachineName{Machine: in.Machine, Hostname: p.Machine(in.Machine).Record.GetHostname()}}
		if in.ready {
			r.Ready++
		} else {
			state.Why = in.Why
		}
		r.Instances = append(r.Instances, state)
	}
	r.Total = len(r.Instances)
	for _, u := range units {
		if u.launched() && !slices.ContainsFunc(slices.Collect(maps.Values(u.instances)), func(b ingressstatus.Backend) bool { return b.Wanted || b.Address.IsValid() }) {
			r.Total++
		}
	}
	if r.Ready == 0 {
		r.Problem = whyNone(p, r, units)
		r.Stopped = stoppedUnit(units)
	}
	return r
}

// stoppedUnit returns a unit that would serve a route again; empty if one is launched, or all are destroyed.
func stoppedUnit(units []*routed) unit.Name {
	kept := slices.IndexFunc(units, func(u *routed) bool { return u.target != registry.Target_GONE })
	if kept < 0 || slices.ContainsFunc(units, (*routed).launched) {
		return ""
	}
	return units[kept].name
}

// whyNone says why no instance of a route is ready.
func whyNone(p *status.Snapshot, r ingress.RouteState, units []*routed) string {
	launched := slices.IndexFunc(units, (*routed).launched)
	switch {
	case launched < 0:
		return string(units[0].name) + " is not started"
	case len(r.Instances) == 0:
		name := string(units[launched].name)
		return name + " is on no machine; see clusterctl explain " + name
	}
	in := r.Instances[max(0, slices.IndexFunc(r.Instances, func(in ingress.InstanceState) bool { return in.Unusable }))]
	return string(in.Unit) + " on " + p.Called(in.Machine) + ": " + in.Why
}
