package apps

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// claims are the things that two running units can't both have.
type claims struct {
	ports map[unit.Port]bool // without their lines
	// names are those of volumes, of directories, which begin with a slash, and of containers,
	// services and floating addresses, each after a word for its kind.
	names map[string]bool
	// called is the service's own name. Its instances share it, so it competes only with a Name=.
	called string
}

func noClaims() claims { return claims{ports: map[unit.Port]bool{}, names: map[string]bool{}} }

// claims returns what a unit holds while it runs in a state, which may be nil.
func (t texts) claims(name unit.Name, state *registry.UnitState) claims {
	if state == nil || name.IsTemplate() {
		return claims{}
	}
	f := t.file(name, state.Version)
	runs := f.Runs()
	c := noClaims()
	for _, p := range runs.Ports(name) {
		p.Line = 0
		c.ports[p] = true
	}
	t.claimData(c, name, runs, map[unit.Name]bool{})
	for _, written := range runs.ContainerNames() {
		if full, err := name.Expand(written); err == nil {
			c.names["container "+full] = true
		}
	}
	for network, aliases := range runs.NetworkNames(name) {
		for _, alias := range aliases {
			c.names["network "+network+" "+alias] = true
		}
	}
	options, _ := runs.Options(name)
	if routed := routeports.Of(runs, name, &options); routed.IsExclusive {
		for _, p := range routed.Ports {
			c.ports[p] = true
		}
	}
	for _, address := range options.Addresses() {
		c.names["address "+address.Addr().String()] = true
	}
	if c.called, _ = name.Called(); options.Name != "" {
		c.names["service "+options.Name] = true
	}
	return c
}

// claimData adds a unit's volumes and directories, with those that it gets from .volume files and
// from its pod.
func (t texts) claimData(c claims, name unit.Name, runs *unit.File, seen map[unit.Name]bool) {
	places := append(runs.Volumes(name), runs.Directories(name)...)
	// A unit without Copies= has that data as a directory.
	for _, volume := range unit.StorageOf(runs, name).OwnStateVolumes() {
		dir, _ := unit.StateDirectoryOf(volume)
		places = append(places, dir)
	}
	for _, written := range places {
		if full, err := name.Expand(written); err == nil {
			c.names[full] = true
		}
	}
	for _, required := range runs.Required(name) {
		from := name.Companion(required)
		switch {
		case seen[from]:
			continue
		case unit.MakesVolume(from): // its file may be outside the release
			c.names["volume of "+string(from)] = true
		case !strings.HasSuffix(from.Prefix(), "-pod"):
			continue
		}
		seen[from] = true
		m := t.members[from]
		for _, state := range append([]*registry.UnitState{m.GetWant()}, m.may...) {
			if state != nil {
				t.claimData(c, from, t.file(from, state.Version).Runs(), seen)
			}
		}
	}
}

// mayHold returns what a unit holds in any of the states that it may be in.
func (t texts) mayHold(m member) claims {
	all := noClaims()
	for _, state := range m.may {
		all.add(t.claims(m.name, state))
	}
	return all
}

// holds returns what a unit holds in each of the states that it may be in.
func (t texts) holds(m member) claims {
	if slices.ContainsFunc(m.may, func(s *registry.UnitState) bool { return s.GetTarget() < registry.Target_LOADED }) {
		return claims{}
	}
	all := t.claims(m.name, m.may[0])
	for _, state := range m.may[1:] {
		other := t.claims(m.name, state)
		maps.DeleteFunc(all.ports, func(p unit.Port, _ bool) bool { return !other.ports[p] })
		maps.DeleteFunc(all.names, func(name string, _ bool) bool { return !other.names[name] })
	}
	return all
}

// needs are the claims of a step's units that none of them has yet. So the instances that remain
// after scaling down don't compete with the removed ones.
type needs struct {
	claims
	above map[string]bool // the directories that contain a claimed one
}

func (t texts) needs(s *step) needs {
	n, had := needs{noClaims(), map[string]bool{}}, noClaims()
	for _, m := range s.members {
		if m.Touched {
			n.add(t.claims(m.name, m.Want))
		}
	}
	if len(n.ports)+len(n.names) == 0 {
		return n
	}
	for _, m := range s.members {
		had.add(t.holds(m))
	}
	maps.DeleteFunc(n.ports, func(p unit.Port, _ bool) bool { return had.ports[p] })
	maps.DeleteFunc(n.names, func(name string, _ bool) bool { return had.names[name] })
	for name := range n.names {
		for dir := range parents(name) {
			n.above[dir] = true
		}
	}
	return n
}

func (c *claims) add(other claims) {
	c.called = cmp.Or(c.called, other.called)
	maps.Copy(c.ports, other.ports)
	maps.Copy(c.names, other.names)
}

// parents yields the directories above a directory, and nothing for other names.
func parents(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for strings.HasPrefix(name, "/") {
			if name = name[:strings.LastIndex(name, "/")]; name != "" && !yield(name) {
				return
			}
		}
	}
}

// overlaps reports whether a unit holds something that is needed. A directory includes those below it.
func (n needs) overlaps(held claims) bool {
	if n.names["service "+held.called] || held.names["service "+n.called] {
		return true
	}
	for name := range held.names {
		if n.names[name] || n.above[name] {
			return true
		}
		for dir := range parents(name) {
			if n.names[dir] {
				return true
			}
		}
	}
	for p := range held.ports {
		if n.ports[p] {
			return true
		}
		for own := range n.ports {
			if p.Clashes(own) {
				return true
			}
		}
	}
	return false
}
