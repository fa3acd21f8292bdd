package routes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	serverroute "github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/route"
)

func (h handlers) list(r *serverroute.Request, _ api.None) (*ingress.List, error) {
	known, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	list := &ingress.List{Routes: []ingress.RouteState{}, Stale: known.Stale}
	onlyProblems := r.URL.Query().Get("problems") == "yes"
	err = h.directory.read(r.Context(), known, func(p *status.Snapshot) error {
		if x := h.directory.index; x != nil {
			list.Enabled, list.Routes = true, x.describe(p, r.Caller.Sees)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !list.Enabled && !onlyProblems {
		list.Routes = describeDisabled(known, r.Caller.Sees)
	}
	if onlyProblems {
		list.Routes = slices.DeleteFunc(list.Routes, func(r ingress.RouteState) bool { return !needsAttention(r) })
	}
	if scope := h.seen.Scope(); scope != nil {
		for i := range list.Routes {
			mask(&list.Routes[i], scope.Mask)
		}
	}
	return list, nil
}

// needsAttention leaves out what is wrong with a route's units, which have problems of their own.
func needsAttention(r ingress.RouteState) bool {
	return r.Unserved || slices.ContainsFunc(r.Instances, func(in ingress.InstanceState) bool { return in.Unusable })
}

func mask(r *ingress.RouteState, mask func(string) string) {
	r.Problem = mask(r.Problem)
	for i := range r.Instances {
		r.Instances[i].Why = mask(r.Instances[i].Why)
	}
}

// describeDisabled lists the routes with an index that is not kept.
func describeDisabled(p *status.Snapshot, sees func(set string) bool) []ingress.RouteState {
	x := newIndex(p)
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
				}
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b ingress.RouteState) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Set, b.Set))
	})
	return all
}

func takenBy(h *host, sees func(set string) bool) string {
	owner := "another set"
	if sees(h.owner) {
		owner = string(inSet(h.claimants(), h.owner)[0].name) + " of another set"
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
	for _, in := range instancesOf(units) {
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
		r.Units = append(r.Units, u.name)
		if u.launched() && !slices.ContainsFunc(slices.Collect(maps.Values(u.copies)), func(b status.Backend) bool { return b.Wanted || b.Address.IsValid() }) {
			r.Total++
		}
	}
	if r.Ready == 0 {
		r.Problem = whyNone(p, r, units)
	}
	return r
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
