package enroll

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
)

// address is where a machine listens, and where the others call it. The two differ behind NAT.
type address struct{ local, public netip.Addr }

func (a address) String() string {
	if a.local != a.public {
		return fmt.Sprintf("%s (NAT to %s)", a.public, a.local)
	}
	return a.public.String()
}

// ParseAddresses reads the values of --address, [HOST=]CHOICE. The zero target stands for all.
func ParseAddresses(values []string, targets []sshhost.Target) (map[sshhost.Target]string, error) {
	choices := map[sshhost.Target]string{}
	for _, value := range values {
		host, choice, forOne := strings.Cut(value, "=")
		if !forOne {
			choices[sshhost.Target{}] = value
			continue
		}
		named := targetsNamed(host, targets)
		if len(named) == 0 || choice == "" {
			return nil, fmt.Errorf("--address %s: write HOST=ADDRESS, with a host of the arguments", value)
		}
		if len(named) > 1 {
			return nil, fmt.Errorf("--address %s: %s fits several machines; write it as in the arguments, such as %s", value, host, named[0])
		}
		choices[named[0]] = choice
	}
	return choices, nil
}

// targetsNamed returns the target that is written as text, or else those that only add a user or a port.
func targetsNamed(text string, targets []sshhost.Target) []sshhost.Target {
	named, _ := sshhost.ParseTarget(text) // a wrong text fits none
	if slices.Contains(targets, named) {
		return []sshhost.Target{named}
	}
	return slices.DeleteFunc(slices.Clone(targets), func(t sshhost.Target) bool {
		return t != sshhost.Target{User: cmp.Or(named.User, t.User), Host: named.Host, Port: cmp.Or(named.Port, t.Port)}
	})
}

// chooseAddress returns the address that a machine will have once it runs. Its configuration counts
// at each start, and so outlasts the flags of init and join.
func (r Request) chooseAddress(m *Machine) (address, error) {
	const conflict = "its configuration has %s=%s, which doesn't fit the address %s; change or remove that line in /etc/clusterd"
	asked := cmp.Or(r.Addresses[m.Target], r.Addresses[sshhost.Target{}])
	preferred, err := r.preferredAddress(m, cmp.Or(asked, m.configured))
	if err != nil {
		return address{}, err
	}
	if m.configured != "" && !m.isAt(m.configured, preferred.local) {
		return address{}, fmt.Errorf(conflict, "Address", m.configured, preferred)
	}
	final, err := m.withAnnounced(preferred)
	if err == nil && asked != "" && final != preferred {
		return address{}, fmt.Errorf(conflict, "AnnounceAddress", m.announced, preferred)
	}
	return final, err
}

// withAnnounced returns what AnnounceAddress= makes of an address.
func (m *Machine) withAnnounced(a address) (address, error) {
	switch m.announced {
	case "":
		return a, nil
	case "no":
		return address{a.local, a.local}, nil
	}
	announced, err := m.askedAddress(m.announced)
	if isNAT := announced.local != announced.public; isNAT && m.configured != "" {
		announced.local = a.local
	}
	return announced, err
}

// isAt reports whether an own address is the one, or in the network or on the link, that place names.
func (m *Machine) isAt(place string, own netip.Addr) bool {
	ip, _ := netip.ParseAddr(place)
	return ip == own || slices.Contains(m.within(place), address{own, own})
}

// within returns the addresses in a network, or on a link.
func (m *Machine) within(place string) []address {
	network, _ := netip.ParsePrefix(place)
	return m.find(func(a sshhost.Address) bool { return a.Link == place || network.Contains(a.Addr()) })
}

// preferredAddress takes the user's choice, then a network that the cluster uses already, then the
// address that ssh has reached: that one is known to work from another computer.
func (r Request) preferredAddress(m *Machine, asked string) (address, error) {
	if asked != "" {
		return m.askedAddress(asked)
	}
	all := m.candidates()
	shared := m.find(func(a sshhost.Address) bool {
		return slices.ContainsFunc(r.Listed, func(o api.Machine) bool { return a.Contains(addressOf(o)) })
	})
	// Some private networks and VPNs give each machine a /32, so only the route shows that they are shared.
	// Behind NAT that leads into the members' private network, the route's source is not reachable.
	isBehindPrivateNAT := len(all) > 0 && all[0].local == m.toMember && isTranslated(all[0].public)
	if isTranslated(m.toMember) && !isBehindPrivateNAT {
		shared = append(shared, address{m.toMember, m.toMember})
	}
	preferredIsShared := len(all) > 0 && slices.Contains(shared, all[0])
	if !preferredIsShared {
		all = append(shared, all...)
	}
	if len(all) == 0 {
		return address{}, fmt.Errorf("it has no address that other machines could call; name one with --address %s=IP", m.Target)
	}
	ipv4 := r.usesIPv4()
	return all[max(0, slices.IndexFunc(all, func(a address) bool { return a.public.Is4() == ipv4 }))], nil
}

func addressOf(m api.Machine) netip.Addr {
	ip, _ := netip.ParseAddr(m.Address)
	return ip
}

// usesIPv4 keeps a cluster in one family. A new one takes IPv4 if each machine has an address of it
// that is public, or that ssh reaches.
func (r Request) usesIPv4() bool {
	if len(r.Listed) > 0 {
		return addressOf(r.Listed[0]).Is4()
	}
	return !slices.ContainsFunc(r.Machines, func(m *Machine) bool {
		hasPublic := slices.ContainsFunc(m.candidates(), func(a address) bool { return a.public.Is4() && !isTranslated(a.public) })
		arrived := m.Login.Server.Addr()
		return !hasPublic && arrived.Is6() && arrived.IsGlobalUnicast()
	})
}

// candidates are the machine's possible addresses, the best first.
func (m *Machine) candidates() []address {
	var direct, translated []address
	for _, dialed := range m.Dialed {
		ip := dialed.Addr()
		direct = append(direct, m.find(func(a sshhost.Address) bool { return a.Addr() == ip })...)
		if isPlaceholder(ip) {
			continue
		}
		// With another port, or at a loopback address, only ssh is forwarded. IPv6 has no NAT to speak of.
		wholeAddress := ip.Is4() && ip.IsGlobalUnicast() && dialed.Port() == m.Login.Server.Port()
		if local := m.localFor(ip); wholeAddress && isTranslated(local) && !m.cutsOffSSH(ip) {
			translated = append(translated, address{local, ip})
		}
	}
	return slices.Concat(direct, translated, m.outward())
}

// isPlaceholder reports whether an address is of the range with which some VPN clients answer all
// DNS queries. It then has a meaning only on the user's computer.
func isPlaceholder(ip netip.Addr) bool { return netip.MustParsePrefix("198.18.0.0/15").Contains(ip) }

// cutsOffSSH reports whether ssh comes from a public address, as through a router's hairpin. A
// machine that announces an address delivers all packets for it to itself.
func (m *Machine) cutsOffSSH(public netip.Addr) bool {
	return public == m.Login.Client && public != m.localFor(public)
}

// isTranslated reports whether an address needs NAT to be called from the internet.
func isTranslated(ip netip.Addr) bool {
	return ip.IsPrivate() || netip.MustParsePrefix("100.64.0.0/10").Contains(ip)
}

// outward are the address at which ssh has arrived, and those of the default route's link.
func (m *Machine) outward() []address {
	all := m.find(func(a sshhost.Address) bool { return a.Link == m.Uplink })
	if ip := m.Login.Server.Addr(); ip.IsGlobalUnicast() {
		return slices.Insert(all, 0, address{ip, ip})
	}
	return all
}

// localFor is the address to which NAT would translate a public one; zero: none.
func (m *Machine) localFor(public netip.Addr) netip.Addr {
	own := m.find(func(a sshhost.Address) bool { return a.Addr() == public })
	for _, a := range append(own, m.outward()...) {
		if a.local.Is4() == public.Is4() {
			return a.local
		}
	}
	return netip.Addr{}
}

func (m *Machine) find(fits func(sshhost.Address) bool) (found []address) {
	for _, a := range m.Addresses {
		if fits(a) {
			found = append(found, address{a.Addr(), a.Addr()})
		}
	}
	return found
}

// askedAddress takes an IP address, a network or a link.
func (m *Machine) askedAddress(asked string) (address, error) {
	if ip, _ := netip.ParseAddr(asked); ip.IsGlobalUnicast() && m.localFor(ip).IsValid() {
		if m.cutsOffSSH(ip) {
			return address{}, fmt.Errorf("ssh arrives from %s, so announcing that address would cut ssh off; log in at its private address, %s", ip, m.localFor(ip))
		}
		return address{m.localFor(ip), ip}, nil
	}
	if found := m.within(asked); len(found) > 0 {
		return found[0], nil
	}
	return address{}, fmt.Errorf("%s fits none of its addresses, %v; give --address an IP address, a network or a link", asked, m.Addresses)
}
