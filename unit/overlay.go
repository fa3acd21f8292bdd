package unit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// Network is the name of a .network file, such as shop.network. The cluster knows an overlay
// network by it.
type Network string

// networkQuadlet is the kind of those files.
var networkQuadlet = Quadlet{"Network", "-network"}

// HolderPrefix begins the name of the container, and of its unit, that holds the network namespace
// of a service with Network= in [X-Cluster].
const HolderPrefix = "nsrun-netns-"

// Service is the unit that the file makes.
func (n Network) Service() Name {
	service, _ := networkQuadlet.Service(string(n))
	return Name(service)
}

// Network undoes [Network.Service]; false: no .network file makes a unit of this name.
func (n Name) Network() (Network, bool) {
	stem, ok := strings.CutSuffix(n.Prefix(), networkQuadlet.Ending)
	if !ok || n.Type() != "service" || n.IsTemplate() {
		return "", false
	}
	if instance, _ := n.Instance(); instance != "" {
		stem += "@" + instance
	}
	if stem == "" {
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
			internal, _ := docker.ParseBool(last("Internal"))
			return Overlay{Subnet: last("Subnet"), Internal: internal}, true
		}
	}
	return Overlay{}, false
}

// IsOverlay says whether f makes n the unit of an overlay network.
func (f *File) IsOverlay(n Name) bool {
	_, named := n.Network()
	_, is := f.Overlay()
	return named && is
}

// ServiceName is a name that leads to a unit on a network.
type ServiceName struct {
	Name  string // in lower case: web, or 2.web for an instance
	Alias bool   // it is a container's name on the network, and no name of the unit in the cluster
}

// Memberships returns the .network files that a unit is on, whatever their driver, with its
// names on each, sorted. f is the file as systemd gets it.
func (f *File) Memberships(n Name) map[Network][]ServiceName {
	networks, _ := joinedNetworks(f, n)
	for _, text := range f.Networks() {
		// The unit that makes a network is not on it.
		if text, err := n.Expand(text); err == nil && Network(text).Service() != "" && Network(text).Service() != n {
			networks = append(networks, Network(text))
		}
	}
	if len(networks) == 0 || n.Type() != "service" || n.IsTemplate() {
		return nil
	}
	all := map[Network][]ServiceName{}
	own := ownNames(f, n)
	aliases := f.NetworkNames(n)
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

// Joined are the networks of Network= in [X-Cluster], in the order of the file.
func (f *File) Joined(n Name) []Network {
	networks, _ := joinedNetworks(f, n)
	return networks
}

// joinedNetworks returns the networks of Network= in [X-Cluster], and a line that has the key.
func joinedNetworks(f *File, n Name) (networks []Network, line int) {
	for _, a := range f.assignments {
		if a.key == "Network" && isClusterSection(a.section) {
			line = a.Line
		}
	}
	if line == 0 {
		return nil, 0
	}
	o, _ := f.Options(n) // a file with a wrong option is never run
	return o.Networks, line
}

func (r *optionReader) network(text string, a assignment) {
	network := Network(text)
	service, err := ParseName(string(network.Service()))
	switch {
	case err != nil || service != network.Service():
		r.fail(a.Line, fmt.Sprintf("%s=%s is not the name of a .network file", a.key, excerpt(text)), "write for example "+a.key+"=shop.network")
	case service.IsTemplate() && !r.unit.IsTemplate():
		r.fail(a.Line, fmt.Sprintf("%s=%s is a template", a.key, excerpt(text)), "name an instance, such as "+strings.Replace(text, "@.", "@1.", 1))
	case !slices.Contains(r.Networks, network):
		r.Networks = append(r.Networks, network)
	}
}

// mayJoin refuses Network= for a unit that can't be given a network namespace.
func (r *optionReader) mayJoin() {
	if len(r.Networks) == 0 {
		return
	}
	line, first := r.line("Network"), string(r.Networks[0])
	switch {
	case fromQuadlet(r.file):
		r.fail(line, "Network= in [X-Cluster] is for services without a container", "write Network="+first+" in [Container] or [Pod]")
	case r.unit.Type() != "service":
		r.fail(line, "Network= is for services, and this is "+string(r.unit), "move it to the service")
	case r.file.CallsRuntime():
		r.fail(line, "Network= in [X-Cluster] is for services without a container", "give the container --network="+first+", and write Requires= and After= with "+string(r.Networks[0].Service())+" in [Unit]")
	}
	private, _ := r.file.Last("Service", "PrivateNetwork")
	if yes, _ := docker.ParseBool(private.Text); yes {
		r.fail(line, fmt.Sprintf("Network= and PrivateNetwork= in line %d contradict each other", private.Line), "take PrivateNetwork= out; with Internal=yes in "+first+" the service reaches only that network")
	}
	if v, ok := r.file.Last("Service", "NetworkNamespacePath"); ok && v.Text != "" {
		r.fail(line, fmt.Sprintf("Network= and NetworkNamespacePath= in line %d contradict each other", v.Line), "take one of them out")
	}
}

// ownNames are the names that a unit has in the whole cluster. A stand-in has those of its unit.
func ownNames(f *File, n Name) (names []ServiceName) {
	n, _ = n.StandsInFor()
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

// IsValid says whether a unit could define a network of this name.
func (n Network) IsValid() bool {
	service, err := ParseName(string(n.Service()))
	back, _ := service.Network()
	return err == nil && back == n
}
