package bridge

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/conntrack"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// kernel is a connection to the kernel.
type kernel struct {
	links *netlink.Handle
}

func open() (*kernel, error) {
	links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", unavailable(err))
	}
	return &kernel{links: links}, nil
}

func (k *kernel) close() { k.links.Close() }

// route is where one of the machine's routes leads.
type route struct {
	network.Prefix
	unreachable bool
}

// routes returns the machine's routes, except those of some of its links,
// and the MTU of its outgoing link, zero if it has none.
func (k *kernel) routes(but ...string) (all []route, mtu int, err error) {
	routes, err := dump.Consistent(func() ([]netlink.Route, error) {
		return k.links.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, 0, fmt.Errorf("list the machine's routes: %w", err)
	}
	var own []int
	for _, name := range but {
		if link, err := k.links.LinkByName(name); err == nil {
			own = append(own, link.Attrs().Index) // left by somebody without a record
		}
	}
	for _, r := range routes {
		if r.Dst == nil || r.Dst.IP.IsUnspecified() {
			if link, err := k.links.LinkByIndex(r.LinkIndex); err == nil && link.Attrs().MTU >= 576 { // a route may have no link
				mtu = link.Attrs().MTU
			}
			continue
		}
		ip, unreachable := r.Dst.IP.To4(), r.Type == unix.RTN_UNREACHABLE
		if bits, _ := r.Dst.Mask.Size(); ip != nil && (unreachable || r.LinkIndex != 0 && !slices.Contains(own, r.LinkIndex)) {
			all = append(all, route{network.Prefix{Base: network.Address(binary.BigEndian.Uint32(ip)), Bits: bits}, unreachable})
		}
	}
	return all, mtu, nil
}

// taken is routes for the choice of a subnet. Beside a tunnel, an unreachable route reserves
// addresses for overlay networks; elsewhere it only says that nobody has them.
func (k *kernel) taken(but ...string) (taken []network.Prefix, mtu int, err error) {
	routes, mtu, err := k.routes(but...)
	for _, r := range routes {
		isDefault := r.Bits <= 1 // a VPN replaces the default route with its two halves
		if !isDefault && (!r.unreachable || k.hasTunnel()) {
			taken = append(taken, r.Prefix)
		}
	}
	return taken, mtu, err
}

func (k *kernel) hasTunnel() bool {
	_, err := k.links.LinkByName(network.Tunnel)
	return err == nil
}

// Routes returns where this machine has routes to.
func Routes() ([]network.Prefix, error) {
	k, err := open()
	if err != nil {
		return nil, err
	}
	defer k.close()
	taken, _, err := k.taken()
	return taken, err
}

// choose decides what the bridge is to be like, by what the machine has and which
// named networks there are.
func (k *kernel) choose(c network.Config, named network.Definitions) (s network.State, err error) {
	taken, mtu, err := k.taken(network.Bridge)
	if err != nil {
		return s, err
	}
	s.MTU = cmp.Or(c.MTU, mtu)
	others, err := named.List()
	if err != nil {
		return s, err
	}
	for _, n := range others {
		taken = append(taken, n.Subnet)
	}
	s.MTU = cmp.Or(s.MTU, 1500)
	if s.Subnet, err = c.ChooseSubnet(taken); err != nil {
		return s, err
	}
	return routed(s)
}

const settings = "/proc/sys/net/"

func setting(name string) (string, error) {
	data, err := os.ReadFile(settings + name)
	return strings.TrimSpace(string(data)), err
}

// set changes a setting of the kernel unless it has that value already.
func set(name, value string) error {
	if old, err := setting(name); err == nil && old == value {
		return nil
	}
	if err := os.WriteFile(settings+name, []byte(value), 0); err != nil {
		return fmt.Errorf("set %s to %s: %w", settings+name, value, unavailable(err))
	}
	return nil
}

// install makes everything that is for all containers, where it isn't there yet.
// fresh is the container that is new.
func (k *kernel) install(s network.State, live, dead []network.Record, fresh network.Record) error {
	if fresh.ID == "" { // otherwise it is connected to the bridge already
		if err := errors.Join(k.makeBridge(s), k.makeBridges(s, live, true)); err != nil {
			return err
		}
	}
	if err := k.installRules(s, live, false); err != nil {
		return err
	}
	return k.forget(dead, fresh)
}

// installRules installs the table for IPv4, and then the routing policy that relies on
// its marks. again is as for apply.
func (k *kernel) installRules(s network.State, live []network.Record, again bool) error {
	router, err := isRouter()
	if err != nil {
		return err
	}
	s.Inbound = inboundOf(live)
	rules := network.Rules(s, s.Routed(), live)
	if s.Inbound.Filters {
		if err := k.makeAdmitLink(); err != nil {
			return fmt.Errorf("make the link %s: %w", network.Admit, err)
		}
	}
	if router {
		err = applyOrDoWithoutCopies(rules, again)
	} else {
		err = k.enableForwarding(s, live, again)
	}
	if err != nil {
		return fmt.Errorf("put rules into the table %s: %w", network.Table, unavailable(err))
	}
	if err := checkReversePaths(rules); err != nil {
		return err
	}
	return k.setPolicies(unix.AF_INET, rules.Policies())
}

// installed says whether anything of ours is in the kernel: the bridge, which is
// made first and removed last, or the table.
func (k *kernel) installed() bool {
	if link, err := k.links.LinkByName(network.Bridge); err == nil && link.Type() == "bridge" {
		return true
	}
	return hasTable()
}

// makeBridge makes the machine's own bridge, or what is missing of it.
func (k *kernel) makeBridge(s network.State) error { return k.makeBridgeOf(s.Own(), s.MTU) }

// makeBridgeOf makes the bridge of a network, whose MTU is mtu unless it has its own.
func (k *kernel) makeBridgeOf(n network.Named, mtu int) error {
	if n.MTU > 0 {
		mtu = n.MTU
	}
	if err := k.completeBridge(n, mtu); err != nil {
		return fmt.Errorf("make the bridge %s: %w", n.Link, unavailable(err))
	}
	return nil
}

func (k *kernel) completeBridge(n network.Named, mtu int) error {
	link, err := k.links.LinkByName(n.Link)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.Group, attrs.MTU, attrs.Flags = n.Link, linkGroup, mtu, net.FlagUp
		// Otherwise the bridge takes the lowest address of its cables and changes it as they come and go.
		if attrs.HardwareAddr, err = net.ParseMAC(n.Gateway.Hardware()); err != nil {
			return err
		}
		link = &netlink.Bridge{LinkAttrs: attrs}
		err = k.links.LinkAdd(link)
	}
	if err != nil {
		return err
	}
	if link.Type() != "bridge" {
		return fmt.Errorf("there is a link of that name, a %s; remove it: ip link del %s", link.Type(), n.Link)
	}
	if n.IsOverlay() {
		if err := k.tuneOverlay(link, mtu); err != nil {
			return err
		}
	}
	if err := k.links.AddrReplace(link, &netlink.Addr{IPNet: ipNet(n.Gateway, n.Subnet.Bits)}); err != nil {
		return err
	}
	if err := k.bridge6(link, n); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The machine's own 127.0.0.1:PORT is led to a container, and back.
	if err := set("ipv4/conf/"+n.Link+"/route_localnet", "1"); err != nil {
		return err
	}
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	return k.links.LinkSetUp(link)
}

// bridge6 gives a bridge its IPv6 address, where its network has IPv6. Router advertisements from
// a container must be ignored; and nobody reaches the machine's IPv6 by other bridges.
func (k *kernel) bridge6(link netlink.Link, n network.Named) error {
	if n.Subnet6 == "" {
		return set("ipv6/conf/"+n.Link+"/disable_ipv6", "1")
	}
	for name, value := range map[string]string{"disable_ipv6": "0", "accept_ra": "0"} {
		if err := set("ipv6/conf/"+n.Link+"/"+name, value); err != nil {
			return err
		}
	}
	return k.links.AddrReplace(link, address6Of(n.Gateway6, n.Subnet6))
}

// address6Of is an address for a link, usable at once: nobody else has it.
func address6Of(address, subnet string) *netlink.Addr {
	_, bits, _ := strings.Cut(subnet, "/")
	n, _ := strconv.Atoi(bits) // address6 has parsed the subnet
	return &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(address), Mask: net.CIDRMask(n, 128)}, Flags: unix.IFA_F_NODAD}
}

func ipNet(a network.Address, bits int) *net.IPNet {
	return &net.IPNet{IP: a.Bytes(), Mask: net.CIDRMask(bits, 32)}
}

// plug connects a container's cables, one to each of its networks.
func plug(r network.Record, s network.State, ns int) error {
	k, err := open()
	if err != nil {
		return err
	}
	defer k.close()
	inside, err := netlink.NewHandleAt(netns.NsHandle(ns), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("enter the container's network: %w", err)
	}
	defer inside.Close()
	for i, e := range r.All() {
		n, ok := s.Net(e.Network)
		if !ok {
			return fmt.Errorf("network %s: its bridge is gone", e.Name)
		}
		c := cableOf(r, i, n, s)
		c.ns = ns
		if err := k.attachVeth(c, n, e, inside); err != nil {
			return err
		}
	}
	return nil
}

// veth is a pair of links between a bridge and a container.
type veth struct {
	link, inside string // its two ends
	mtu          int
	ns           int  // where the second is
	hairpin      bool // the bridge may send a packet back through the cable it came from
	out          bool // it is the container's way out
	names        bool // it leads to the cluster's name server, which knows members by their addresses
}

// attachVeth connects a cable to the bridge of n, and gives the container its addresses there.
func (k *kernel) attachVeth(c veth, n network.Named, e network.Endpoint, inside *netlink.Handle) error {
	mac, err := net.ParseMAC(e.Hardware)
	if err != nil {
		return err
	}
	bridge, err := k.links.LinkByName(n.Link)
	if err != nil {
		return fmt.Errorf("find the bridge: %w", err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.Group, attrs.MTU = c.link, linkGroup, c.mtu
	attrs.MasterIndex, attrs.Flags = bridge.Attrs().Index, net.FlagUp
	// Otherwise the kernel makes a queue for each processor and removes all but one again, for
	// which it waits while it holds the lock of all links.
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: c.inside, PeerHardwareAddr: mac, PeerNamespace: netlink.NsFd(c.ns)}
	err = k.links.LinkAdd(veth)
	if errors.Is(err, unix.EEXIST) { // left from its last run, whose network is not yet gone
		err = errors.Join(k.removeOldLink(attrs.Name), k.links.LinkAdd(veth))
	}
	if err != nil {
		return fmt.Errorf("make the veth pair %s: %w", attrs.Name, unavailable(err))
	}
	if err := k.takeAddress(veth, n.Link+"-"+e.Address.String()); err != nil {
		return fmt.Errorf("remove the link of the previous container with the address %s: %w", e.Address, err)
	}
	// Where the machine looks at packets within the bridge (br_netfilter), a
	// container's way to its own published port begins and ends at the same link.
	if c.hairpin {
		if err := k.links.LinkSetHairpin(veth, true); err != nil {
			return fmt.Errorf("enable hairpin mode on %s: %w", attrs.Name, err)
		}
	}
	eth, err := inside.LinkByName(c.inside)
	if err != nil {
		return fmt.Errorf("find the container's end of the veth pair: %w", err)
	}
	if err := inside.AddrAdd(eth, &netlink.Addr{IPNet: ipNet(e.Address, n.Subnet.Bits)}); err != nil {
		return fmt.Errorf("give the container the address %s: %w", e.Address, err)
	}
	if err := inside.LinkSetUp(eth); err != nil {
		return fmt.Errorf("set the container's end of the veth pair up: %w", err)
	}
	if c.out {
		if err := inside.RouteReplace(viaGateway(eth, n)); err != nil {
			return fmt.Errorf("set the container's default route via %s: %w", n.Gateway, err)
		}
	}
	if err := routeBlocks(c, n, eth, inside); err != nil {
		return err
	}
	if e.IPv6 != "" {
		if err := inside.AddrAdd(eth, address6Of(e.IPv6, n.Subnet6)); err != nil {
			return fmt.Errorf("give the container the address %s: %w", e.IPv6, err)
		}
		if c.out {
			if err := inside.RouteAdd(&netlink.Route{LinkIndex: eth.Attrs().Index, Gw: net.ParseIP(n.Gateway6)}); err != nil {
				return fmt.Errorf("set the container's default route via %s: %w", n.Gateway6, err)
			}
		}
	}
	// The kernel may remember another one's hardware address, or that nobody answered.
	neighbour := &netlink.Neigh{LinkIndex: bridge.Attrs().Index, State: netlink.NUD_REACHABLE, IP: e.Address.Bytes(), HardwareAddr: mac}
	if err := k.links.NeighSet(neighbour); err != nil {
		return fmt.Errorf("add the machine's neighbour entry for %s: %w", e.Address, err)
	}
	return errors.Join(awaitCarrier(inside, c.inside), awaitCarrier(k.links, attrs.Name), awaitCarrier(k.links, n.Link))
}

// takeAddress removes the link of an ended container that had the same address. The kernel keeps
// a container's network for as long as it has a TCP connection to close, which may be minutes. It
// would answer for the address meanwhile, and refuse the new container's clients.
//
// Each link has its bridge and address as an alternative name, so the usual case takes one
// request. Kernels before 5.5 have no such names, and keep the old link.
func (k *kernel) takeAddress(link netlink.Link, name string) error {
	if err := k.links.LinkAddAltName(link, name); !errors.Is(err, unix.EEXIST) {
		return nil
	}
	if err := k.removeOldLink(name); err != nil {
		return err
	}
	return k.links.LinkAddAltName(link, name)
}

// removeOldLink removes the link of an ended container, which the kernel may do first.
func (k *kernel) removeOldLink(name string) error {
	old, err := k.links.LinkByName(name)
	if err == nil {
		err = k.links.LinkDel(old)
	}
	if errors.As(err, &netlink.LinkNotFoundError{}) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// awaitCarrier waits until a link that is up carries packets: the kernel starts
// that a moment later, and drops what is sent before. Its sender would try again
// after a second. It waits no longer than that.
func awaitCarrier(h *netlink.Handle, name string) error {
	const pause = 200 * time.Microsecond
	for range time.Second / pause {
		link, err := h.LinkByName(name)
		if err != nil {
			return fmt.Errorf("wait for %s to carry packets: %w", name, err)
		}
		if link.Attrs().OperState == netlink.OperUp {
			return nil
		}
		time.Sleep(pause)
	}
	return nil
}

// forget makes the kernel forget connections: those to containers that have ended,
// whose addresses and ports others get, and those by UDP to the ports of one that
// is new. Otherwise it would keep sending their packets to the old
// place for as long as packets come.
func (k *kernel) forget(dead []network.Record, fresh network.Record) error {
	var filters []netlink.CustomConntrackFilter
	for _, r := range dead {
		if len(r.Ports) > 0 {
			f := &netlink.ConntrackFilter{}
			if err := f.AddIP(netlink.ConntrackReplySrcIP, r.Address.Bytes()); err != nil {
				return err
			}
			filters = append(filters, f)
		}
	}
	for _, p := range fresh.Ports {
		if udp(p) {
			f := &netlink.ConntrackFilter{}
			if err := errors.Join(f.AddProtocol(unix.IPPROTO_UDP), f.AddPort(netlink.ConntrackOrigDstPort, p.Port)); err != nil {
				return err
			}
			filters = append(filters, f)
		}
	}
	// Looking through the table takes the kernel ten milliseconds, empty or not.
	if count, err := setting("netfilter/nf_conntrack_count"); len(filters) == 0 || err == nil && count == "0" {
		return nil
	}
	return conntrack.Forget(func(e *netlink.ConntrackFlow) bool {
		return slices.ContainsFunc(filters, func(f netlink.CustomConntrackFilter) bool { return f.MatchConntrackFlow(e) })
	})
}

func udp(f network.Forward) bool { return f.Protocol == "udp" }

// dismantle takes everything back, in an order that can be restarted at any point.
func (k *kernel) dismantle(s network.State, dead []network.Record) error {
	if s.Opened && k.installed() {
		if err := closeLinks(); err != nil {
			return err
		}
	}
	if s.Six {
		if err := k.removeIPv6(); err != nil {
			return err
		}
	}
	if err := k.setPolicies(unix.AF_INET, nil); err != nil {
		return err
	}
	if err := remove(); err != nil {
		return fmt.Errorf("remove the table %s: %w", network.Table, err)
	}
	if err := removeLinks(); err != nil {
		return fmt.Errorf("remove the bridge %s: %w", network.Bridge, err)
	}
	// The bridge of a state with Forward is not in our group.
	link, err := k.links.LinkByName(network.Bridge)
	if err == nil && link.Type() == "bridge" {
		err = k.links.LinkDel(link)
	}
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove the bridge %s: %w", network.Bridge, err)
	}
	return k.forget(dead, network.Record{})
}

// linkGroup is the number by which the kernel knows all links that we made.
const linkGroup = 0x6e73726e

// removeLinks removes them at once: for each request the kernel waits until no
// processor uses the links any more. The cables would go with the containers'
// networks, a moment later.
func removeLinks() error {
	request := nl.NewNetlinkRequest(unix.RTM_DELLINK, unix.NLM_F_ACK)
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	request.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(linkGroup)))
	if _, err := request.Execute(unix.NETLINK_ROUTE, 0); err != nil && !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}
