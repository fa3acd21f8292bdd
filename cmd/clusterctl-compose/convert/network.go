package convert

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// network is what has become of a network of the file.
type network struct {
	name    string // for Network=
	overlay bool
	bridge  bool // of one machine, since members have fixed addresses
}

// network converts a network at its first use.
func (p *project) network(key string) network {
	if n, known := p.networks[key]; known {
		return n
	}
	c, at := p.Networks[key], p.At("networks", key)
	if slices.Contains([]string{"host", "none", "bridge"}, c.Name) { // docker's own
		return network{name: c.Name}
	}
	if !slices.Contains([]string{"", "bridge", "overlay"}, c.Driver) {
		p.fail(p.At("networks", key, "driver"), "there are no "+c.Driver+" networks", "use network_mode: host, or ports with a floating address: x-cluster: {Address: 192.0.2.53/24}")
	}
	// Other projects name a network that has name: as external, so it must outlive this one.
	shared := bool(c.External) || p.own(c.Name) != p.Name+"_"+key && !p.request.Separate
	n, known := network{name: c.Name + ".network", bridge: !shared && p.named.fixed[key]}, "name external driver internal attachable"
	if n.overlay = !n.bridge; !shared {
		n.name = p.own(c.Name) + ".network"
	}
	t := &text{place: at}
	if n.overlay {
		t.set(at, "Network", "Driver", "overlay")
	} else {
		known += " ipam enable_ipv6"
		p.bridge(t, key, c)
	}
	if c.Internal {
		t.set(at, "Network", "Internal", "yes")
	}
	if len(c.DriverOpts) == 1 && c.DriverOpts[hostBinding] != "" {
		known += " driver_opts"
	}
	for _, other := range otherKeys(c, known) {
		p.noEffect(p.At("networks", key, other), map[string]string{"ipam": "the cluster chooses the addresses", "enable_ipv6": "overlay networks have IPv4 only"}[other])
	}
	if name, ok := container.ServiceName(n.name); !ok || name.IsTemplate() || unit.Network(n.name).Service() != name {
		p.fail(at, fmt.Sprintf("%q can't be the name of a network", c.Name), "use letters, digits, - and _")
	} else if !shared {
		p.add(n.name, "", t)
	} else if !slices.ContainsFunc(p.out.Needs.Networks, func(other compose.Network) bool { return other.Unit == name }) {
		p.out.Needs.Networks = append(p.out.Needs.Networks, compose.Network{Unit: name, Text: t.unit("", "").Text})
	}
	p.networks[key] = n
	return n
}

// bridge writes a network whose members have fixed addresses, which an overlay network can't give.
func (p *project) bridge(t *text, key string, c types.NetworkConfig) {
	p.decide("network", "%s is a bridge, since services have fixed addresses on it; they all run on one machine, and SERVICE.NETWORK is no name there", key)
	t.set(t.place, "Network", "Driver", "bridge")
	for _, other := range otherKeys(c.Ipam, "config") {
		if other != "driver" || c.Ipam.Driver != "default" {
			p.noEffect(p.At("networks", key, "ipam", other), "")
		}
	}
	for _, pool := range c.Ipam.Config {
		if len(pool.AuxiliaryAddresses) > 0 {
			p.noEffect(p.At("networks", key, "ipam", "aux_addresses"), "to keep addresses free, write ip_range")
		}
		for _, setting := range [][2]string{{"Subnet", pool.Subnet}, {"Gateway", pool.Gateway}, {"IPRange", pool.IPRange}} {
			if setting[1] != "" {
				t.set(p.At("networks", key, "ipam"), "Network", setting[0], words(setting[1]))
			}
		}
	}
	if c.EnableIPv6 != nil && *c.EnableIPv6 {
		t.set(p.At("networks", key, "enable_ipv6"), "Network", "IPv6", "yes")
	}
}

// networking converts a service's networks, its names on them, and its published ports.
type networking struct{ *service }

// isOnOverlay says whether the service has joined an overlay network.
func (nw networking) isOnOverlay() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(nw.Networks)), func(key string) bool { return nw.p.networks[key].overlay })
}

func (nw networking) addAll() {
	at, mode := nw.at("network_mode"), nw.NetworkMode
	other, joins := strings.CutPrefix(mode, types.ServicePrefix)
	if name, ok := strings.CutPrefix(mode, types.ContainerPrefix); ok {
		if other, joins = nw.p.named.containers[name]; !joins {
			nw.p.fail(at, "no service of this project has the container_name "+name, "put both into one project, and write service:NAME")
			return
		}
	}
	if joins {
		nw.flags(at, "network="+nw.host(at, other)+container.Suffix)
	} else if mode != "" {
		nw.flags(at, "network="+mode)
	}
	named := nw.join()
	if nw.ContainerName != "" && !named {
		nw.p.noEffect(nw.at("container_name"), "it is a name on a network, and the service is on none")
	}
	nw.each("hostname", "hostname", strings.Trim(nw.Hostname+"."+nw.DomainName, "."))
	if nw.Hostname == "" && nw.DomainName != "" {
		nw.drop(container.Section, "HostName")
		nw.p.noEffect(nw.at("domainname"), "it needs hostname")
	} else if nw.DomainName != "" {
		nw.p.warn(nw.at("domainname"), "it becomes part of the host name, which docker leaves short", "remove it if the program needs the short name")
	}
	if joins {
		for _, key := range otherKeys(nw.ServiceConfig, "") {
			if slices.Contains(strings.Fields("ports expose extra_hosts dns dns_opt dns_search mac_address"), key) {
				nw.p.noEffect(nw.at(key), "the network belongs to "+other+", so write it there")
			}
		}
		return
	}
	nw.each("mac_address", "mac-address", nw.MacAddress)
	nw.each("extra_hosts", "add-host", slices.Sorted(slices.Values(nw.ExtraHosts.AsList(":")))...)
	if nw.isOnOverlay() && len(nw.DNS) > 0 {
		nw.p.noEffect(nw.at("dns"), "on an overlay network, the cluster's name server asks those of the machine")
	} else {
		nw.each("dns", "dns", nw.DNS...)
	}
	nw.each("dns_opt", "dns-option", nw.DNSOpts...)
	nw.each("dns_search", "dns-search", nw.DNSSearch...)
	nw.each("expose", "expose", nw.Expose...)
	nw.ports()
	nw.sharedPorts()
}

// join adds the service's networks, and says whether it has a name on one.
func (nw networking) join() (named bool) {
	members := map[string]types.ServiceNetworkConfig{}
	for key, member := range nw.Networks {
		members[key] = *cmp.Or(member, &types.ServiceNetworkConfig{})
	}
	// The first network answers a name, and on a shared one other projects may have the same names.
	shared := func(key string) int {
		return map[bool]int{true: 1}[nw.p.Networks[key].Name != nw.p.Name+"_"+key]
	}
	for _, key := range slices.SortedFunc(maps.Keys(members), func(a, b string) int {
		return cmp.Or(members[b].GatewayPriority-members[a].GatewayPriority, members[b].Priority-members[a].Priority, shared(a)-shared(b), strings.Compare(a, b))
	}) {
		n, member, known := nw.p.network(key), members[key], "aliases priority gw_priority use_service_name_alias"
		var options []string
		if n.overlay || n.bridge {
			named = true
			for _, alias := range nw.aliasesOn(key, member) {
				options = append(options, "alias="+alias)
			}
		}
		if n.bridge {
			known += " ipv4_address ipv6_address mac_address"
			options = slices.DeleteFunc(append(options, option("ip", member.Ipv4Address), option("ip6", member.Ipv6Address), option("mac", member.MacAddress)), func(o string) bool { return o == "" })
		}
		nw.flags(nw.at("networks", key), "network="+strings.TrimSuffix(n.name+":"+strings.Join(options, ","), ":"))
		for _, other := range otherKeys(member, known) {
			nw.p.noEffect(nw.at("networks", key, other), map[string]string{"ipv4_address": "on a shared network, use the service's name, whose address never changes"}[other])
		}
	}
	return named
}

// aliases returns the names by which docker's other containers would find the service.
func (nw networking) aliases(member types.ServiceNetworkConfig) (names []string) {
	all := slices.Concat([]string{nw.Name, nw.ContainerName}, member.Aliases)
	if member.UseServiceNameAlias != nil && !*member.UseServiceNameAlias {
		all = all[1:]
	}
	if nw.ContainerName == "" && nw.replicas >= 1 {
		all = append(all, nw.replicaName("1"))
	}
	all = slices.Concat(all, nw.p.named.linkedAs[nw.Name], []string{hostAlias(&nw.ServiceConfig)})
	for _, name := range all {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// replicaName is what docker calls a container of the service.
func (s *service) replicaName(number string) string { return s.p.Name + "-" + s.Name + "-" + number }

// replica returns the service's text with the name of another replica than the first.
func (s *service) replica(number string) *text {
	t := &text{s.place, slices.Clone(s.lines)}
	s.imageVolumes.writeMounts(t, number)
	s.separateVolumes(t, number)
	s.fillTemplates(t, number)
	for i, l := range t.lines {
		if l.Key == "Network" {
			t.lines[i].Value = strings.TrimSuffix(strings.Replace(l.Value+",", "="+s.replicaName("1")+",", "="+s.replicaName(number)+",", 1), ",")
		}
	}
	return t
}

// hostBinding is the option of a network that gives an address to the published ports without one.
const hostBinding = "com.docker.network.bridge.host_binding_ipv4"

// defaultAddress is the hostBinding of the service's networks; empty: they have none.
func (nw networking) defaultAddress() (address string) {
	for _, key := range slices.Sorted(maps.Keys(nw.Networks)) {
		address = cmp.Or(address, nw.p.Networks[key].DriverOpts[hostBinding])
	}
	return address
}

func (nw networking) ports() {
	if len(nw.Ports) > 0 && (nw.NetworkMode == "host" || nw.NetworkMode == "none") {
		nw.p.noEffect(nw.at("ports"), "network_mode is "+nw.NetworkMode)
		return
	}
	// compose-go has taken ranges apart, and a unit has no room for 10,000 lines.
	for ports := nw.Ports; len(ports) > 0; {
		first, n := ports[0], 1
		outside, err := strconv.Atoi(first.Published)
		for ; err == nil && n < len(ports); n++ {
			if next := ports[n]; next.HostIP != first.HostIP || next.Protocol != first.Protocol || next.Target != first.Target+uint32(n) || next.Published != strconv.Itoa(outside+n) {
				break
			}
		}
		from, to := strings.TrimPrefix(first.Published, "0"), strconv.Itoa(int(first.Target))
		at := nw.item("ports", to)
		if n > 1 {
			from, to = fmt.Sprintf("%d-%d", outside, outside+n-1), fmt.Sprintf("%d-%d", first.Target, ports[n-1].Target)
		}
		for _, other := range otherKeys(first, "mode host_ip target published protocol") {
			nw.p.warn(at, "the option "+other+" has no effect", "remove it")
		}
		address := cmp.Or(first.HostIP, nw.defaultAddress())
		if strings.Contains(address, ":") {
			address = "[" + address + "]"
		}
		nw.flags(at, "publish="+strings.TrimLeft(address+":"+from+":", ":")+strings.TrimSuffix(to+"/"+cmp.Or(first.Protocol, "tcp"), "/tcp"))
		if ip, err := netip.ParseAddr(first.HostIP); err == nil && !ip.IsUnspecified() && !ip.IsLoopback() && !nw.xCluster.has("MachineID") && !nw.xCluster.has("Address") {
			nw.p.warn(at, "only the machine with the address "+first.HostIP+" can publish this port", "leave the address out, or add MachineID or Address to x-cluster")
		}
		ports = ports[n:]
	}
}
