package sets

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// claims are the things that two running units can't both have.
type claims struct {
	ports []unit.Port
	// names are those of volumes, of directories, which begin with a slash, and of containers and
	// services, each after a word for its kind.
	names map[string]bool
	// called is the service's own name. Its instances share it, so it competes only with a Name=.
	called string
}

// claims returns what a unit holds while it runs in a state, which may be nil.
func (t texts) claims(name unit.Name, state *registry.UnitState) claims {
	if state == nil || name.IsTemplate() {
		return claims{}
	}
	f := t.file(name, state.Version)
	runs := f.Runs()
	c := claims{ports: runs.Ports(name), names: map[string]bool{}}
	for _, written := range append(runs.Volumes(name), runs.Directories(name)...) {
		if full, err := name.Expand(written); err == nil {
			c.names[full] = true
		}
	}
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
	if c.called, _ = name.Called(); options.Name != "" {
		c.names["service "+options.Name] = true
	}
	return c
}

// newClaims returns for each step what its units need, and none of them had before. So the
// instances that remain after scaling down don't compete with the removed ones.
func newClaims(steps []*step, t texts) []claims {
	all := make([]claims, len(steps))
	for i, s := range steps {
		var needs, had claims
		for _, m := range s.members {
			if m.Touched {
				needs.add(t.claims(m.name, m.Want))
				had.add(t.claims(m.name, m.Before))
			}
		}
		needs.ports = slices.DeleteFunc(needs.ports, func(p unit.Port) bool { return hasPort(had.ports, p) })
		for name := range had.names {
			delete(needs.names, name)
		}
		all[i] = needs
	}
	return all
}

func (c *claims) add(other claims) {
	c.called = cmp.Or(c.called, other.called)
	for _, p := range other.ports {
		if !hasPort(c.ports, p) {
			c.ports = append(c.ports, p)
		}
	}
	for name := range other.names {
		if c.names == nil {
			c.names = map[string]bool{}
		}
		c.names[name] = true
	}
}

func hasPort(ports []unit.Port, p unit.Port) bool {
	return slices.ContainsFunc(ports, func(q unit.Port) bool { q.Line = p.Line; return q == p })
}

// overlaps reports whether two sets of claims have something in common. A directory includes
// those below it.
func (c claims) overlaps(other claims) bool {
	clashes := func(p unit.Port) bool { return slices.ContainsFunc(c.ports, p.Clashes) }
	if slices.ContainsFunc(other.ports, clashes) || c.names["service "+other.called] || other.names["service "+c.called] {
		return true
	}
	for name := range other.names {
		if c.names[name] {
			return true
		}
		if !strings.HasPrefix(name, "/") {
			continue
		}
		for own := range c.names {
			if strings.HasPrefix(own, name+"/") || strings.HasPrefix(name, own+"/") {
				return true
			}
		}
	}
	return false
}
