package appcalls

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ParsePort reads a port or a range of ports, such as 8080 or 9000-9010/udp.
func ParsePort(text string) (unit.Port, error) {
	numbers, protocol, hasProtocol := strings.Cut(text, "/")
	if !hasProtocol {
		protocol = "tcp"
	}
	from, to, isRange := strings.Cut(numbers, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.ParseUint(from, 10, 16)
	last, err2 := strconv.ParseUint(to, 10, 16)
	if cmp.Or(err1, err2) != nil || first == 0 || last < first || protocol != "tcp" && protocol != "udp" {
		return unit.Port{}, fmt.Errorf("%q is not a port; give a number from 1 to 65535 or a range, for tcp or udp, such as 8080 or 9000-9010/udp", text)
	}
	return unit.Port{Protocol: protocol, Number: uint16(first), Last: uint16(last)}, nil
}

// Ports are ranges of ports without an address. The methods return them sorted, with adjacent
// ranges joined, and leave the receiver as it is.
type Ports []unit.Port

// PortsOf returns the ports of a record, which may be nil.
func PortsOf(g *registry.Grant) Ports {
	var all Ports
	for _, r := range g.GetPorts() {
		all = append(all, unit.Port{Protocol: r.Protocol, Number: uint16(r.First), Last: uint16(r.Last)})
	}
	return all
}

// Records returns the ports as a record stores them.
func (ps Ports) Records() []*registry.PortRange {
	var all []*registry.PortRange
	for _, p := range ps {
		all = append(all, &registry.PortRange{First: uint32(p.Number), Last: uint32(p.Last), Protocol: p.Protocol})
	}
	return all
}

// Texts returns the ports as [ParsePort] reads them; never nil.
func (ps Ports) Texts() []string {
	texts := []string{}
	for _, p := range ps {
		texts = append(texts, p.String())
	}
	return texts
}

// With returns the union of both.
func (ps Ports) With(more Ports) Ports {
	all := slices.Concat(ps, more)
	slices.SortFunc(all, func(a, b unit.Port) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Number, b.Number))
	})
	var joined Ports
	for _, p := range all {
		if n := len(joined) - 1; n >= 0 && joined[n].Protocol == p.Protocol && int(p.Number) <= int(joined[n].Last)+1 {
			joined[n].Last = max(joined[n].Last, p.Last)
		} else {
			joined = append(joined, p)
		}
	}
	return joined
}

// Without returns the ports that are not among gone.
func (ps Ports) Without(gone Ports) Ports {
	rest := ps.With(nil)
	for _, g := range gone {
		var kept Ports
		for _, p := range rest {
			if !p.Clashes(g) {
				kept = append(kept, p)
				continue
			}
			if p.Number < g.Number {
				kept = append(kept, unit.Port{Protocol: p.Protocol, Number: p.Number, Last: g.Number - 1})
			}
			if g.Last < p.Last {
				kept = append(kept, unit.Port{Protocol: p.Protocol, Number: g.Last + 1, Last: p.Last})
			}
		}
		rest = kept
	}
	return rest
}

// Shared returns the ports that are also among others, whatever address those have.
func (ps Ports) Shared(others Ports) Ports { return ps.Without(ps.Without(others)) }
