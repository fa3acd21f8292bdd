package routes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// host is a host name that units have routes on.
type host struct {
	name    route.Host
	units   map[unit.Name]*routed // of any set
	owner   string                // the set whose units are served
	entry   ingress.Host
	encoded []byte // entry; nil: the table lacks this host

	passwords  []string                  // the secrets that its routes name
	lost       []ingress.PathAccessRules // in a restore
	unitGuards []ingress.PathAccessRules // of each route, as its units have them
}

// remake makes the host's entry anew, and reports whether it has changed.
func (h *host) remake(
	p *status.Snapshot, read func(secret string) passwords, known datasets, naming inside.Naming,
) bool {
	units := h.claimants()
	h.owner = ownerOf(p, h.name, units)
	units = inSet(units, h.owner)
	h.entry, h.passwords = ingress.Host{Name: h.name}, nil
	if i := slices.IndexFunc(units, func(u *routed) bool { return u.certificate != "" }); i >= 0 {
		name := units[i].certificate
		h.entry.Certificate = ingress.Secret{Name: name, Revision: registry.CurrentRevision(registry.Lookup[registry.Secret](p.View, registry.SecretKey(name)))}
	}
	paths := byPath(h.name, units)
	confirming := newConfirmRules(h.name, paths)
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		name := route.Route{Host: h.name, Path: path}
		r, claims := routeOf(name, paths[path]), claimsOn(name, paths[path]...)
		guard(&r, claims, func(secret string) passwords {
			h.passwords = append(h.passwords, secret)
			return read(secret)
		})
		isClosed := slices.ContainsFunc(paths[path], func(u *routed) bool { return u.isClosed })
		r.NamedOnly = slices.ContainsFunc(claims, func(c claim) bool { return naming.Binds(c.Rule, isClosed) })
		if r.Redirect == "" {
			confirming.fill(&r, known)
			r.Change = changeOf(p, name, paths[path])
		}
		h.entry.Routes = append(h.entry.Routes, r)
		if slices.ContainsFunc(claims, func(c claim) bool { return c.ClusterCertificate }) {
			h.entry.ClusterCertificate = true
		}
	}
	h.refuseLost()
	before := h.encoded
	if h.encoded = nil; len(h.entry.Routes) > 0 {
		h.encoded, _ = json.Marshal(h.entry) // it always has a JSON form
	}
	return !bytes.Equal(before, h.encoded)
}

// claimants are the host's units by name, without those that are destroyed and have stopped.
func (h *host) claimants() []*routed {
	all := slices.DeleteFunc(slices.Collect(maps.Values(h.units)), func(u *routed) bool {
		return u.target == registry.Target_GONE && !u.mayAnswer()
	})
	slices.SortFunc(all, func(a, b *routed) int { return cmp.Compare(a.name, b.name) })
	return all
}

func (u *routed) mayAnswer() bool {
	for _, b := range u.instances {
		if b.Address.IsValid() {
			return true
		}
	}
	return false
}

func inSet(units []*routed, set string) []*routed {
	return slices.DeleteFunc(slices.Clone(units), func(u *routed) bool { return u.set != set })
}

// byPath groups units by the paths that they have on a host.
func byPath(name route.Host, units []*routed) map[string][]*routed {
	paths := map[string][]*routed{}
	for _, u := range units {
		for _, r := range u.claims {
			listed := paths[r.Path]
			isListed := len(listed) > 0 && listed[len(listed)-1] == u
			if r.Host == name && !isListed {
				paths[r.Path] = append(paths[r.Path], u)
			}
		}
	}
	return paths
}

// ownerOf returns the set that has named a host for the longest time. Sets are kept apart when
// their units are submitted, but the store may have units that were admitted without that check.
func ownerOf(p *status.Snapshot, name route.Host, units []*routed) string {
	if len(units) == 0 {
		return ""
	}
	if !slices.ContainsFunc(units, func(u *routed) bool { return u.set != units[0].set }) {
		return units[0].set
	}
	return slices.MinFunc(units, func(a, b *routed) int {
		return cmp.Or(cmp.Compare(claimedSince(p, name, a), claimedSince(p, name, b)), cmp.Compare(a.set, b.set))
	}).set
}

// claimedSince returns since when a unit's versions have named a host without a break, in Unix
// milliseconds. Unlike revisions, these times survive a restore. A unit that gives the host up is last.
func claimedSince(p *status.Snapshot, name route.Host, u *routed) int64 {
	since := int64(math.MaxInt64)
	if u.target == registry.Target_GONE {
		return since
	}
	for _, v := range registry.Versions(registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.name))) {
		routes := p.UnitRecords.RoutingIn(u.name, v.GetFile()).Routes
		if !slices.ContainsFunc(routes, func(r route.Route) bool { return r.Host == name }) {
			break
		}
		since = cmp.Or(v.GetFirstUnixMs(), v.GetSubmittedUnixMs())
	}
	return since
}

// instance is a copy as one route sees it.
type instance struct {
	ingress.InstanceID
	ingressstatus.Backend
	ready bool
}

// instancesOf returns the copies of the units that share a route, sorted.
func instancesOf(name route.Route, units []*routed) (all []instance) {
	best := netstatus.Unfit
	for _, u := range units {
		claims := claimsOn(name, u)
		rule := route.Rule{Route: claims[0].via, Options: claims[0].Options}
		if guards := distinctGuards(claims); len(guards) > 0 {
			rule.Guards = guards[0]
		}
		if !rule.Forwards() {
			continue
		}
		for c, b := range u.instances {
			b = b.For(rule)
			all, best = append(all, instance{InstanceID: c, Backend: b}), max(best, b.Rank)
		}
	}
	for i := range all {
		all[i].ready = all[i].Rank.Serves(best)
	}
	slices.SortFunc(all, func(a, b instance) int { return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Machine, b.Machine)) })
	return all
}

func (u *routed) launched() bool { return u.target == registry.Target_LAUNCHED || u.wakes }

func routeOf(name route.Route, units []*routed) ingress.Route {
	if to := redirectOf(name, units); to != "" {
		return ingress.Route{Path: name.Path, Redirect: to, Instances: []ingress.Instance{}}
	}
	r := ingress.Route{Path: name.Path, Stopped: !slices.ContainsFunc(units, (*routed).launched), Instances: []ingress.Instance{}}
	instances := instancesOf(name, units)
	isChanging := isChangingVersion(instances)
	r.Preflight = preflightOf(name, units)
	r.Sticky = isSticky(name, units)
	if r.Sticky || isChanging {
		r.Service = serviceOf(units)
	}
	for _, in := range instances {
		entry := ingress.Instance{InstanceID: in.InstanceID, Address: in.Address, Ready: in.ready, HTTPS: in.HTTPS}
		entry.Relayed = in.Relayed
		entry.ByUnit = in.ByUnit
		entry.ProxyProtocol = in.ProxyProtocol
		entry.Trial = in.Trial
		entry.IsUnproven = in.IsUnproven
		if isChanging {
			entry.Version = in.Version.ID
			entry.Outgoing = in.Version.Outgoing
		}
		if in.Address.IsValid() {
			r.Instances = append(r.Instances, entry)
		}
	}
	return r
}
