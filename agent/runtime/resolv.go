package runtime

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// resolvOf is the resolv.conf of a container.
func resolvOf(s Spec) string {
	if s.Names.Set != "" && s.Network == NetworkHost {
		cluster, _ := kvfile.ReadFile(network.NamesFile) // without either it has fewer search domains
		machine, _ := kvfile.ReadFile("/etc/resolv.conf")
		return s.Names.resolv(network.ResolvOfSet(s.Names.Set, string(cluster), string(machine)))
	}
	if len(s.Names.Search) > 0 && slices.ContainsFunc(s.Bridge.Joins, func(j Join) bool { return j.Overlay }) {
		cluster, _ := kvfile.ReadFile(network.NamesFile) // nsrun has made sure that it is there
		s.Names.Search = withClusterDomain(s.Names.Search, string(cluster))
	}
	text := s.Names.resolv(resolvFor(s.Network))
	if s.Network != NetworkBridge || len(s.Bridge.Joins) == 0 || len(s.Names.Servers) > 0 {
		return text
	}
	cluster, _ := kvfile.ReadFile(network.NamesFile) // without it there is no cluster's name server
	return markSearch(text, string(cluster))
}

// withClusterDomain puts the cluster's domain before a container's own search domains: short
// names on an overlay network are found through it.
func withClusterDomain(search []string, cluster string) []string {
	_, domain, _ := strings.Cut(cluster, "\nsearch ")
	domain = strings.TrimSpace(domain)
	return append([]string{domain}, slices.DeleteFunc(slices.Clone(search), func(d string) bool { return d == "." || d == domain })...)
}

// markSearch puts network.SearchLabel before the cluster's domain in the search list of a
// resolv.conf, if that has the domain.
func markSearch(resolv, cluster string) string {
	_, domain, ok := strings.Cut(cluster, "\nsearch ")
	if !ok {
		return resolv
	}
	domain = strings.TrimSpace(domain)
	var text strings.Builder
	for line := range strings.Lines(resolv) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "search" {
			for i := range f {
				if strings.EqualFold(strings.TrimSuffix(f[i], "."), domain) {
					f[i] = network.SearchLabel + "." + domain
				}
			}
			line = strings.Join(f, " ") + "\n"
		}
		text.WriteString(line)
	}
	return text.String()
}

// resolvFor is the resolv.conf of containers on a network that ask for nothing else.
func resolvFor(kind string) string {
	read := func(file string) string {
		text, err := kvfile.ReadFile(file)
		if err != nil {
			return "" // a machine without one has no names to look up
		}
		return string(text)
	}
	machine := read("/etc/resolv.conf")
	if kind != NetworkNone {
		// The cluster's server asks the machine's own servers for everything else.
		if cluster := read(network.NamesFile); cluster != "" {
			return resolvViaCluster(cluster, machine)
		}
	}
	if kind == NetworkBridge {
		return reachable(machine, read(network.ResolvedFile))
	}
	return machine
}

// resolvViaCluster returns a machine's resolv.conf with the cluster's server alone, since some
// programs ask all at once and take the first answer, and with its domain before others.
func resolvViaCluster(cluster, machine string) string {
	var text strings.Builder
	search := []string{}
	for _, from := range []string{cluster, machine} {
		for line := range strings.Lines(from) {
			f := strings.Fields(line)
			switch {
			case len(f) < 2:
			case f[0] == "search" || f[0] == "domain":
				search = append(search, f[1:]...)
			case f[0] == "nameserver" && from == cluster, f[0] == "options", f[0] == "sortlist":
				text.WriteString(strings.Join(f, " ") + "\n")
			}
		}
	}
	search = slices.DeleteFunc(search, func(domain string) bool { return domain == "." }) // some programs fail because of it
	return text.String() + "search " + strings.Join(search, " ") + "\n"
}

// resolv returns the machine's resolv.conf with what n says in its place.
func (n Names) resolv(machine string) string {
	if !n.affects("resolv.conf") {
		return machine
	}
	var text strings.Builder
	for line := range strings.Lines(machine) {
		f := strings.Fields(line)
		if len(f) == 0 || f[0] == "nameserver" && len(n.Servers) > 0 || f[0] == "options" && len(n.Options) > 0 ||
			(f[0] == "search" || f[0] == "domain") && len(n.Search) > 0 {
			continue
		}
		text.WriteString(strings.TrimRight(line, "\n") + "\n")
	}
	for _, s := range n.Servers {
		text.WriteString("nameserver " + s + "\n")
	}
	if len(n.Search) > 0 && n.Search[0] != "." {
		text.WriteString("search " + strings.Join(n.Search, " ") + "\n")
	}
	if len(n.Options) > 0 {
		text.WriteString("options " + strings.Join(n.Options, " ") + "\n")
	}
	return text.String()
}

// reachable returns a machine's resolv.conf without name servers on its
// loopback, which a container doesn't reach. Where there is one, those that
// systemd-resolved asks are taken instead, if upstream, its file, names some.
func reachable(resolv, upstream string) string {
	near := func(line string) bool {
		f := strings.Fields(line)
		return len(f) > 1 && f[0] == "nameserver" && (strings.HasPrefix(f[1], "127.") || f[1] == "::1")
	}
	split := func(text string) (rest string, servers, local int) {
		var b strings.Builder
		for line := range strings.Lines(text) {
			if near(line) {
				local++
				continue
			}
			if f := strings.Fields(line); len(f) > 1 && f[0] == "nameserver" {
				servers++
			}
			b.WriteString(line)
		}
		return b.String(), servers, local
	}
	rest, servers, local := split(resolv)
	if local == 0 || servers > 0 {
		return rest
	}
	if other, servers, _ := split(upstream); servers > 0 {
		return other
	}
	return rest
}
