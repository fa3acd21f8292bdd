package network

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/app/scope"
)

// hostsMark ends the lines of /etc/hosts that are ours. All others are the
// container's own: those from --add-host, and what its program writes.
const hostsMark = "\t# nsrun"

// Hosts returns text, the /etc/hosts of r, with the lines about containers on its
// networks as they are now: itself and the machine first, then live containers, by name.
func (r Record) Hosts(text string, live []Record) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasSuffix(strings.TrimRight(line, "\n"), hostsMark) {
			b.WriteString(line)
		}
	}
	own := strings.TrimRight(b.String(), "\n") + "\n" // a write that was cut short leaves empty lines
	b.Reset()
	b.WriteString(own)
	line := func(e Endpoint, names ...string) {
		said := map[string]bool{"": true}
		text := strings.Join(slices.DeleteFunc(names, func(n string) bool { was := said[n]; said[n] = true; return was }), " ")
		b.WriteString(e.Address.String() + "\t" + text + hostsMark + "\n")
		if e.IPv6 != "" {
			b.WriteString(e.IPv6 + "\t" + text + hostsMark + "\n")
		}
	}
	for _, e := range r.Endpoints {
		if e.Overlay { // its other names lead to service addresses, which the name server has
			line(e, r.Host)
		} else {
			line(e, append([]string{r.Host, r.Name, r.shortName(r)}, e.Aliases...)...)
		}
		if e.Address == r.Address && len(r.GatewayNames) > 0 {
			line(Endpoint{Address: e.Gateway}, slices.Clone(r.GatewayNames)...)
		}
	}
	others := slices.SortedFunc(slices.Values(live), func(a, b Record) int { return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID)) })
	for _, o := range others {
		for _, e := range o.Endpoints {
			if o.ID != r.ID && !o.Pending && !e.Overlay && e.Network != "" && slices.ContainsFunc(r.Endpoints, func(mine Endpoint) bool { return mine.Network == e.Network }) {
				line(e, append(append([]string{o.Name, r.shortName(o)}, e.Aliases...), o.Host)...)
			}
		}
	}
	return b.String()
}

// shortName is what r calls a container of its own renamed set; empty for any other.
func (r Record) shortName(other Record) string {
	if short, ok := scope.ShortObject(r.Set, other.Name); ok && r.Set != "" && other.Set == r.Set {
		return short
	}
	return ""
}
