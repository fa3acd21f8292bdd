package unit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/app/scope"
	docker "github.com/clusterd/clusterd/unit/run"
)

// Called is the name by which others find a service: that of its file, of its template
// for an instance. Other units have none.
func (n Name) Called() (string, bool) {
	called := strings.ToLower(n.Prefix())
	return called, n.Type() == "service" && IsLabel(called)
}

// IsLabel says whether a name can be looked up: it is one part of a domain's name.
func IsLabel(s string) bool {
	return s != "" && len(s) <= 63 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-_") == ""
}

// Nameless returns a warning if the unit is a service that no program can look up, because
// its name is not a DNS label and it has no Name=.
func (f *File) Nameless(n Name) (warning string, nameless bool) {
	if _, ok := n.Called(); ok || n.Type() != "service" {
		return "", false
	}
	if o, err := f.Options(n); err != nil || o.Name != "" {
		return "", false
	}
	return fmt.Sprintf("other units can't look it up: %s is not a DNS name, which has up to 63 letters, digits, - and _; give it one with Name= in [X-Cluster]", n.Prefix()), true
}

// NetworkNames returns the names by which containers on the same network find the unit's
// container, by network: its name, its aliases, and its host name unless that has a domain.
// All are in lower case. Names that only the machine can expand are left out.
func (f *File) NetworkNames(n Name) map[string][]string {
	byNetwork := map[string][]string{}
	for _, v := range f.Values("Service", "ExecStart") {
		var everywhere, networks []string
		var hostname string
		_, args := startsContainer(v.Text)
		flagsOf(args, func(flag *docker.Flag, g docker.Given) {
			text, err := n.Expand(g.Value)
			if flag == nil || err != nil || text == "" || strings.Contains(text, "$") {
				return
			}
			switch text = strings.ToLower(text); {
			case flag.Name == "name":
				if _, standsIn := n.StandsInFor(); standsIn { // it has the name of its unit's container
					text = strings.TrimPrefix(text, standInPrefix)
				}
				everywhere = append(everywhere, text)
			case flag.Name == "hostname" && IsLabel(text):
				hostname, everywhere = text, append(everywhere, text)
			case flag.Name == "network-alias":
				everywhere = append(everywhere, text)
			case flag.Name == "network" && text != "none" && !sharesNetwork(text):
				networks = append(networks, text)
			}
		})
		for _, text := range networks {
			network, options, _ := strings.Cut(text, ":")
			byNetwork[network] = append(byNetwork[network], everywhere...)
			for option := range strings.SplitSeq(options, ",") {
				if alias, ok := strings.CutPrefix(option, "alias="); ok {
					byNetwork[network] = append(withoutShortForm(f, byNetwork[network], alias, hostname), alias)
				}
			}
		}
	}
	return byNetwork
}

// withoutShortForm drops the host name of a renamed set's container from names, if alias is that
// name with the set's prefix. On a network that it shares, the original has the same host name.
func withoutShortForm(f *File, names []string, alias, hostname string) []string {
	set := f.AppliedAs()
	if set == "" || alias != scope.Object(set, hostname) {
		return names
	}
	if i := slices.Index(names, hostname); i >= 0 {
		return slices.Delete(names, i, i+1)
	}
	return names
}

// sharesNetwork says whether a value of --network is the machine's network or another's.
func sharesNetwork(text string) bool {
	return text == "host" || strings.HasPrefix(text, "container:") || strings.HasPrefix(text, "ns:")
}

// Unpublished says whether the unit runs a container that can't be reached at its machine's
// address: it has a network of its own, and publishes no port.
func (f *File) Unpublished() bool {
	commands := f.Values("Service", "ExecStart")
	for _, v := range commands {
		program, args := startsContainer(v.Text)
		open := program == ""
		rest := flagsOf(args, func(flag *docker.Flag, g docker.Given) {
			open = open || flag != nil && (slices.Contains([]string{"publish", "publish-all", "pod"}, flag.Name) ||
				flag.Name == "network" && (sharesNetwork(g.Value) || strings.Contains(g.Value, "$")))
		})
		if open || len(rest) > 0 && strings.HasPrefix(rest[0], "$") { // a variable may hold further flags
			return false
		}
	}
	return len(commands) > 0
}
