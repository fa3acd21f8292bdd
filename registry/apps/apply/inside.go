package apply

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// noteUnnamed says which callers a new allow= refuses, although it has their addresses.
func (c *checker) noteUnnamed() {
	p := c.snapshot
	machines := sync.OnceValue(func() []netip.Addr { return inside.MachineAddresses(p.View) })
	for _, s := range c.steps {
		text := c.text(p.View, unit.Hash(s.record.GetFile()))
		if s.name.IsTemplate() || !unit.MayHaveFrontend(text) || !s.bringsNew(p.View) {
			continue
		}
		f, err := unit.Parse(string(s.name), text)
		if err != nil {
			continue // the check of the file reports it
		}
		stored := registry.Lookup[registry.Unit](p.View, registry.UnitKey(s.name))
		had := p.UnitRecords.RoutingIn(s.name, stored.GetFile()).Rules
		for _, line := range f.Frontend(s.name).Rules {
			r := line.Value
			isAlike := func(old route.Rule) bool { return inside.AllowDigest(old) == inside.AllowDigest(r) }
			if len(r.Allow) == 0 || !registry.IsClosed(s.record, s.record.GetFile()) || slices.ContainsFunc(had, isAlike) {
				continue
			}
			if unnamed := inside.Unnamed(r.Allow, machines()); len(unnamed) > 0 {
				c.noteOnce(unnamedNote(r.Route, unnamed))
			}
		}
	}
}

func unnamedNote(r route.Route, unnamed []string) string {
	const shown = 8
	list := strings.Join(unnamed[:min(len(unnamed), shown)], ",")
	if len(unnamed) > shown {
		list += ",…"
	}
	return fmt.Sprintf("allow= of %s refuses the cluster's own containers and machines; "+
		"to admit them, add their addresses to it: %s", r, list)
}
