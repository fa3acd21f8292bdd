package unit

import (
	"cmp"
	"slices"
	"strings"
)

// Network is the name of a .network file, such as shop.network. The cluster knows an overlay
// network by it.
type Network string

// networkQuadlet is the kind of those files.
var networkQuadlet = Quadlet{"Network", "-network"}

// Service is the unit that the file makes.
func (n Network) Service() Name {
	service, _ := networkQuadlet.Service(string(n))
	return Name(service)
}

// Network undoes [Network.Service]; false: no .network file makes a unit of this name.
func (n Name) Network() (Network, bool) {
	stem, ok := strings.CutSuffix(n.Prefix(), networkQuadlet.Ending)
	if instance, _ := n.Instance(); instance != "" {
		stem += "@" + instance
	}
	if !ok || n.Type() != "service" || n.IsTemplate() || stem == "" {
		return "", false
	}
	return Network(stem + networkQuadlet.Suffix()), true
}

// Overlay is what a .network file with Driver=overlay says.
type Overlay struct {
	Subnet   string // empty: the addresses come from the cluster's range
	Internal bool
}

// Overlay reads a .network file, or the service that it has become; false: it is not an overlay network.
func (f *File) Overlay() (Overlay, bool) {
	for _, section := range []string{networkQuadlet.Section, "X-" + networkQuadlet.Section} {
		last := func(key string) string {
			v, _ := f.Last(section, key)
			return strings.Trim(v.Text, `"'`)
		}
		if last("Driver") == "overlay" {
			internal, _ := parseBool(last("Internal"))
			return Overlay{Subnet: last("Subnet"), Internal: internal}, true
		}
	}
	return Overlay{}, false
}

// ServiceName is a name that leads to a unit on a network.
type ServiceName struct {
	Name  string // in lower case: web, or 2.web for an instance
	Alias bool   // it is a container's name on the network, and no name of the unit in the cluster
}

// Memberships returns the .network files that a unit is on, whatever their driver, with its
// names on each, sorted. f is the file as systemd gets it.
func (f *File) Memberships(n Name) map[Network][]ServiceName {
	var networks []Network
	for _, text := range append(f.Networks(), f.joined()...) {
		if text, err := n.Expand(text); err == nil && Network(text).Service() != "" {
			networks = append(networks, Network(text))
		}
	}
	if len(networks) == 0 || n.Type() != "service" || n.IsTemplate() {
		return nil
	}
	all, own, aliases := map[Network][]ServiceName{}, f.ownNames(n), f.NetworkNames(n)
	for _, network := range networks {
		names := slices.Clone(own)
		for _, alias := range aliases[strings.ToLower(string(network))] {
			if !slices.ContainsFunc(names, func(s ServiceName) bool { return s.Name == alias }) {
				names = append(names, ServiceName{alias, true})
			}
		}
		slices.SortFunc(names, func(a, b ServiceName) int { return cmp.Compare(a.Name, b.Name) })
		all[network] = names
	}
	return all
}

// joined are the values of Network= in [X-Cluster].
func (f *File) joined() (networks []string) {
	for _, v := range f.Values(clusterSection, "Network") {
		networks = append(networks, strings.Fields(v.Text)...)
	}
	return networks
}

// ownNames are the names that a unit has in the whole cluster.
func (f *File) ownNames(n Name) (names []ServiceName) {
	var all []string
	if called, ok := n.Called(); ok {
		all = append(all, called)
	}
	if o, err := f.Options(n); err == nil && o.Name != "" && !slices.Contains(all, o.Name) {
		all = append(all, o.Name)
	}
	instance, _ := n.Instance()
	for _, name := range all {
		names = append(names, ServiceName{Name: name})
		if instance != "" {
			names = append(names, ServiceName{Name: strings.ToLower(instance) + "." + name})
		}
	}
	return names
}
