package ownership

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Claimant is a version of a unit that has host names or floating addresses.
type Claimant struct {
	Name unit.Name
	Set  string // an instance without a set has its template's
	unit.Frontend
	Passing bool // it counts only until an update or a release has ended
}

// FrontendReader reads the frontends of units, and parses each text once. Make it with NewFrontendReader.
type FrontendReader struct {
	text  func(unit.Hash) []byte
	files map[unit.Hash]*unit.File // nil: it has no frontend
}

// NewFrontendReader returns a reader of the texts that a function returns.
func NewFrontendReader(text func(unit.Hash) []byte) FrontendReader {
	return FrontendReader{text, map[unit.Hash]*unit.File{}}
}

// Of returns the frontend that a text gives a unit; false if it has none.
func (r FrontendReader) Of(name unit.Name, file unit.Hash) (unit.Frontend, bool) {
	f, known := r.files[file]
	if !known {
		if text := r.text(file); unit.MayHaveFrontend(text) {
			f, _ = unit.Parse(string(name), text) // one that can't be parsed doesn't run
		}
		r.files[file] = f
	}
	if f == nil {
		return unit.Frontend{}, false
	}
	front := f.Frontend(name)
	return front, len(front.Hosts)+len(front.Addresses) > 0 || len(front.Secrets()) > 0
}

// Stored returns a unit's newest version, if it has a frontend and is not being destroyed.
func (r FrontendReader) Stored(view registry.View, name unit.Name) (Claimant, bool) {
	u := registry.Lookup[registry.Unit](view, registry.UnitKey(name))
	if u == nil || u.Target == registry.Target_GONE {
		return Claimant{}, false
	}
	front, has := r.Of(name, unit.Hash(u.File))
	return Claimant{Name: name, Set: SetOf(view, name, u.Set), Frontend: front}, has
}

// Claimants yields the newest version of each unit, the one that its rollout would go back to, and
// those of releases under way. It decodes the record of every unit.
func (r FrontendReader) Claimants(view registry.View) iter.Seq[Claimant] {
	return func(yield func(Claimant) bool) {
		goOn := func(name unit.Name, set string, file unit.Hash, passing bool) bool {
			front, has := r.Of(name, file)
			return !has || yield(Claimant{name, SetOf(view, name, set), front, passing})
		}
		for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
			u, err := registry.Decode[registry.Unit](rec)
			if err != nil || u.Target == registry.Target_GONE {
				continue
			}
			if !goOn(name, u.Set, unit.Hash(u.File), false) ||
				registry.UnderWay(u) && !goOn(name, u.Set, unit.Hash(u.Rollout.Before.GetFile()), true) {
				return
			}
		}
		for v := range status.UnderRelease(view) {
			if !goOn(v.Name, v.Set, v.File, true) {
				return
			}
		}
	}
}

// SetOf is the set for which a unit holds its hosts: its own, or else that of its template.
func SetOf(view registry.View, name unit.Name, own string) string {
	if template, ok := name.Template(); ok && own == "" {
		return registry.Lookup[registry.Unit](view, registry.UnitKey(template)).GetSet()
	}
	return own
}

// Adds reports whether h has something that another version does not hold for it already.
func (h Claimant) Adds(to Claimant) bool {
	newHost := func(host unit.AtLine[route.Host]) bool {
		return h.Set != to.Set || h.Certificate.Value != to.Certificate.Value || !to.HasHost(host.Value)
	}
	newAddress := func(a unit.AtLine[netip.Prefix]) bool { return !to.HasAddress(a.Value) }
	return slices.ContainsFunc(h.Hosts, newHost) || slices.ContainsFunc(h.Addresses, newAddress)
}

// HasHost reports whether one of the routes has exactly this host.
func (h Claimant) HasHost(host route.Host) bool {
	return slices.ContainsFunc(h.Hosts, func(own unit.AtLine[route.Host]) bool { return own.Value == host })
}

// HasAddress reports whether it has this address, with the same prefix length.
func (h Claimant) HasAddress(address netip.Prefix) bool {
	return slices.ContainsFunc(h.Addresses, func(own unit.AtLine[netip.Prefix]) bool { return own.Value == address })
}

// Clash is a line of a new version that can't stand beside another unit.
type Clash struct {
	Kind     ClashKind
	Claimant Claimant
	Line     int
	Value    string // the host or the address
	Other    Claimant
}

// ClashKind says which rule a [Clash] breaks.
type ClashKind uint8

// The kinds of clashes.
const (
	HostTaken        ClashKind = iota + 1 // a host belongs to one set
	BelowWildcard                         // another set's wildcard has the host's requests so far
	OtherCertificate                      // a host has one RouteCertificate=
	AddressTaken                          // an address belongs to one unit
	PortTaken                             // the port of a TCP route belongs to one unit, or one template
)

// Claims are the frontends of the units that a change brings. The zero value has none.
type Claims struct {
	hosts     map[route.Host][]claim
	below     map[route.Host][]claim // by the wildcard that covers them
	addresses map[netip.Addr]claim
}

type claim struct {
	*Claimant
	unit.AtLine[string]
}

// Add adds a unit's claims. mayShadow says whether it may take a host from another set's wildcard.
func (c *Claims) Add(h Claimant, mayShadow func(route.Host) bool) {
	if c.hosts == nil {
		c.hosts, c.below, c.addresses = map[route.Host][]claim{}, map[route.Host][]claim{}, map[netip.Addr]claim{}
	}
	alike := func(has claim) bool { return has.Set == h.Set && has.Certificate.Value == h.Certificate.Value }
	for _, host := range h.Hosts {
		isInstance := func(has claim) bool { return alike(has) && programOf(has.Name) == programOf(h.Name) }
		isKnown := slices.ContainsFunc(c.hosts[host.Value], isInstance)
		if isKnown || !host.Value.IsTCP() && slices.ContainsFunc(c.hosts[host.Value], alike) {
			continue // such as another instance
		}
		one := claim{&h, unit.AtLine[string]{Value: string(host.Value), Line: host.Line}}
		c.hosts[host.Value] = append(c.hosts[host.Value], one)
		if wildcard := host.Value.Wildcard(); !host.Value.IsWildcard() && !mayShadow(host.Value) {
			c.below[wildcard] = append(c.below[wildcard], one)
		}
	}
	for _, a := range h.Addresses {
		c.addresses[a.Value.Addr()] = claim{&h, unit.AtLine[string]{Value: a.Value.Addr().String(), Line: a.Line}}
	}
}

// Against returns a clash between the claims and another unit; false if there is none.
func (c *Claims) Against(other Claimant) (Clash, bool) {
	clash := func(kind ClashKind, mine claim) (Clash, bool) {
		return Clash{Kind: kind, Claimant: *mine.Claimant, Line: mine.Line, Value: mine.Value, Other: other}, true
	}
	for _, host := range other.Hosts {
		for _, mine := range c.hosts[host.Value] {
			if host.Value.IsTCP() && !mine.sharesPortWith(other) {
				return clash(PortTaken, mine)
			}
			if mine.Set != other.Set {
				return clash(HostTaken, mine)
			}
			// The instances of a template get its new certificate one by one.
			if a, b := mine.Certificate, other.Certificate; a.Value != "" && b.Value != "" && a.Value != b.Value &&
				!other.Passing && mine.Name.Prefix() != other.Name.Prefix() {
				mine.Line = a.Line
				return clash(OtherCertificate, mine)
			}
		}
		for _, mine := range c.below[host.Value] {
			if mine.Set != other.Set {
				return clash(BelowWildcard, mine)
			}
		}
	}
	for _, a := range other.Addresses {
		if mine, claimed := c.addresses[a.Value.Addr()]; claimed && mine.Name != other.Name {
			return clash(AddressTaken, mine)
		}
	}
	return Clash{}, false
}

// sharesPortWith reports whether two units may have the same TCP route. Nothing in a connection chooses
// between two programs, so only the instances of a template may, and a unit that the other one replaces.
func (h Claimant) sharesPortWith(other Claimant) bool {
	return h.Set == other.Set && (programOf(h.Name) == programOf(other.Name) || other.Passing)
}

// programOf returns the template of an instance, and any other name as it is.
func programOf(name unit.Name) unit.Name {
	if template, isInstance := name.Template(); isInstance {
		return template
	}
	return name
}

// Refusal explains the clash. It names the other unit only if sees accepts its set. renamed says
// that the claimant was applied with --as.
func (c Clash) Refusal(sees func(set string) bool, renamed bool) unit.SyntaxError {
	other := "a unit of another application"
	if sees(c.Other.Set) {
		if other = string(c.Other.Name) + ", which has no application"; c.Other.Set != "" {
			other = string(c.Other.Name) + " of the application " + c.Other.Set
		}
	}
	e := unit.SyntaxError{File: string(c.Claimant.Name), Line: c.Line}
	key, example := "Route", "HOST"
	switch c.Kind {
	case BelowWildcard:
		e.What = fmt.Sprintf("%s would take requests from the wildcard of %s", c.Value, other)
		e.Fix = fmt.Sprintf("ask an admin to grant that very name: clusterctl grant --set %s --host %s", c.Claimant.Set, c.Value)
		return e
	case OtherCertificate:
		e.What = fmt.Sprintf("the host %s has RouteCertificate=%s in %s", c.Value, c.Other.Certificate.Value, c.Other.Name)
		e.Fix = "name the same secret, or change both units in one apply"
		return e
	case HostTaken:
		e.What = fmt.Sprintf("the host %s, with all its paths, belongs to %s", c.Value, other)
		e.Fix = "choose another host name, or apply both units as one application"
	case PortTaken:
		example = "tcp://:PORT"
		e.What = fmt.Sprintf("the route %s belongs to %s", c.Value, other)
		e.Fix = "choose another port, or take it from that unit first"
	case AddressTaken:
		key, example = "Address", "ADDRESS/BITS"
		e.What = fmt.Sprintf("the address %s belongs to %s", c.Value, other)
		e.Fix = "choose another address, or take it from that unit first"
	}
	if c.Other.Passing {
		e.Fix = "try again when its update has ended, or " + e.Fix
	}
	if renamed {
		e.Fix = fmt.Sprintf("--as doesn't rename it, so give this environment its own in a drop-in: an empty %s=, and then %[1]s=%s; see clusterctl help sets", key, example)
	}
	return e
}
