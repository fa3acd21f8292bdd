package grants

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// parseFrontends reads the hosts and addresses of a request.
func (pl *plan) parseFrontends(items appcalls.GrantItems) error {
	if n := len(items.Hosts) + len(items.Addresses); n > appcalls.GrantNamesMax {
		return api.BadRequest("%d hosts and addresses at once; give at most %d", n, appcalls.GrantNamesMax)
	}
	for _, text := range items.Hosts {
		host, err := route.ParseHost(text)
		if err != nil {
			return api.BadRequest("host %q: %v; write it as shop.example.org or '*.example.org'", text, err)
		}
		pl.hosts = with(pl.hosts, string(host))
	}
	for _, text := range items.Addresses {
		address, err := netip.ParseAddr(text)
		if err != nil || address.Zone() != "" {
			return api.BadRequest("%q is not an IP address; write it without a prefix length, as in 192.0.2.53", text)
		}
		if _, err := floating.Parse(netip.PrefixFrom(address, address.BitLen()).String()); err != nil {
			return api.BadRequest("address %s: %v; choose a free address of a machine's network", text, err)
		}
		pl.addresses = with(pl.addresses, address.String())
	}
	return nil
}

// with adds to a sorted list what it lacks.
func with(list []string, text string) []string {
	if i, has := slices.BinarySearch(list, text); !has {
		return slices.Insert(list, i, text)
	}
	return list
}

// frontendUsers returns the units that use each host and address of the request.
func (pl *plan) frontendUsers() map[string][]user {
	found := map[string][]user{}
	for h := range ownership.NewFrontendReader(pl.View.File).Claimants(pl.View) {
		for _, host := range pl.hosts {
			if slices.ContainsFunc(h.Hosts, func(own unit.AtLine[route.Host]) bool { return route.Host(host).Includes(own.Value) }) {
				found[host] = append(found[host], user{name: h.Name, set: h.Set})
			}
		}
		for _, own := range h.Addresses {
			if address := own.Value.Addr().String(); slices.Contains(pl.addresses, address) {
				found[address] = append(found[address], user{name: h.Name, set: h.Set})
			}
		}
	}
	return found
}

func (pl *plan) addFrontends() error {
	if len(pl.hosts)+len(pl.addresses) == 0 {
		return nil
	}
	if err := pl.checkOtherGrants(); err != nil {
		return err
	}
	users := pl.frontendUsers()
	for _, kind := range pl.frontendKinds() {
		for _, name := range kind.asked {
			if slices.Contains(*kind.has, name) {
				continue
			}
			if err := pl.checkUsers(kind.word, name, users[name]); err != nil {
				return err
			}
			*kind.has = with(*kind.has, name)
			pl.note(kind.word, name)
		}
	}
	if len(pl.changes) > 0 { // a concurrent grant, or a unit that takes the name, writes this record, too
		precondition, op := ownership.New(pl.View, nil).Serialize(pl.set)
		pl.preconditions, pl.ops = append(pl.preconditions, precondition), append(pl.ops, op)
	}
	return nil
}

// checkOtherGrants refuses what overlaps a grant of another set.
func (pl *plan) checkOtherGrants() error {
	for other, rec := range registry.Under[string](pl.View, registry.GrantsPrefix) {
		record, err := registry.Decode[registry.Grant](rec)
		if err != nil {
			return err
		}
		if other == pl.set {
			continue
		}
		for _, granted := range record.Hosts {
			overlaps := func(host string) bool {
				return route.Host(host).Includes(route.Host(granted)) || route.Host(granted).Includes(route.Host(host))
			}
			if slices.ContainsFunc(pl.hosts, overlaps) {
				return ownedError("host", granted, other)
			}
		}
		for _, granted := range record.Addresses {
			if slices.Contains(pl.addresses, granted) {
				return ownedError("address", granted, other)
			}
		}
	}
	return nil
}

func (pl *plan) removeFrontends() error {
	if len(pl.hosts)+len(pl.addresses) == 0 {
		return nil
	}
	users := pl.frontendUsers()
	for _, kind := range pl.frontendKinds() {
		for _, name := range kind.asked {
			i := slices.Index(*kind.has, name)
			if i < 0 {
				return pl.lacks(kind.word + " " + name)
			}
			*kind.has = slices.Delete(*kind.has, i, i+1)
			pl.noteRemoved(kind.word, name, users[name])
		}
	}
	return nil
}

// frontendKind is the hosts or the addresses, of the request and of the set's record.
type frontendKind struct {
	word  string
	asked []string
	has   *[]string
}

func (pl *plan) frontendKinds() []frontendKind {
	return []frontendKind{{"host", pl.hosts, &pl.record.Hosts}, {"address", pl.addresses, &pl.record.Addresses}}
}
