package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// UpdateOverlays brings bridges, rules and running containers up to date with the definitions of
// overlay networks. A definition has its rules with or without containers, because the tunnel
// leads to the machine itself, too. named are the other networks, whose subnets are to stay free.
func UpdateOverlays(d *network.Dir, c network.Config, named network.Definitions, alive Alive) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	wanted, err := d.Overlays().List()
	if err != nil {
		return err
	}
	if _, there, err := d.State(); err != nil || !there && len(wanted) == 0 {
		return err
	}
	all, err := d.Records()
	if err != nil {
		return err
	}
	live, dead := network.Split(all, alive)
	k, err := open()
	if err != nil {
		return err
	}
	defer k.close()
	s, err := k.state(d, c, named, live)
	if err != nil {
		return err
	}
	var errs []error // one network's problem must not keep the others from their rules
	for _, n := range wanted {
		errs = append(errs, k.adopt(d, &s, n, live))
	}
	errs = append(errs, k.reconcile(d, live, dead, network.Record{}))
	for _, r := range live {
		errs = append(errs, k.updateCables(r, s, alive))
	}
	return errors.Join(errs...)
}

// adopt notes an overlay network in the state, or its new definition. The lock is held.
func (k *kernel) adopt(d *network.Dir, s *network.State, n network.Named, live []network.Record) error {
	if i := slices.IndexFunc(s.Nets, func(made network.Named) bool { return made.ID == n.ID }); i >= 0 {
		if s.Nets[i].SameOverlay(n) {
			return nil
		}
		s.Nets[i] = n
		return d.PutNet(n)
	}
	if err := k.dropOverlays(d, s, live); err != nil {
		return err
	}
	for i, other := range s.Nets {
		// Its containers are on an earlier slice, as after a restore, and its blocks may be n's by now.
		if other.IsOverlay() && !defined(d, other) {
			s.Nets[i].Blocks, s.Nets[i].Internal = nil, true
			if err := d.PutNet(s.Nets[i]); err != nil {
				return err
			}
		}
	}
	for _, other := range s.Nets {
		if users := network.Users(live, other.ID); len(users) > 0 && other.Subnet.Overlaps(n.Subnet) {
			return fmt.Errorf("network %s has %s on this machine, and container %s still has an address of %s from network %s; stop it: nsrun stop %s", n.Name, n.Subnet, users[0].Name, other.Subnet, other.Name, users[0].Name)
		}
	}
	s.Nets = append(s.Nets, n)
	return d.PutNet(n)
}

// joinOverlay returns the overlay network n as a new container gets it. The lock is held.
func (k *kernel) joinOverlay(d *network.Dir, s *network.State, n network.Named, live []network.Record) (network.Named, error) {
	if made, there := s.Net(n.ID); there && made.IsOverlay() { // changes are left to UpdateOverlays
		return made, nil
	}
	return n, k.adopt(d, s, n, live)
}

// defined says whether n is still the machine's slice of its overlay network.
func defined(d *network.Dir, n network.Named) bool {
	now, ok := d.Overlays().Get(n.Name)
	return ok && now.ID == n.ID
}

// dropOverlays removes the overlay networks that have neither a definition nor a container.
func (k *kernel) dropOverlays(d *network.Dir, s *network.State, live []network.Record) error {
	var kept []network.Named
	for _, n := range s.Nets {
		// By the link: adopt takes the blocks from an earlier slice.
		if n.Link != network.OverlayLink(n.Subnet) || len(network.Users(live, n.ID)) > 0 || defined(d, n) {
			kept = append(kept, n)
		} else if err := k.dropBridge(d, n); err != nil {
			return err
		}
	}
	s.Nets = kept
	return nil
}

// tuneOverlay gives the bridge of an overlay network what other bridges don't need.
func (k *kernel) tuneOverlay(link netlink.Link, mtu int) error {
	// A call by service address may leave by the bridge that it came from. The redirects for that
	// never arrive, but use up the caller's rate of ICMP errors, so that it misses refusals. A link
	// sends redirects if it or "all" says so: other links keep their own setting.
	for _, name := range []string{link.Attrs().Name, "all"} {
		if err := set("ipv4/conf/"+name+"/send_redirects", "0"); err != nil {
			return err
		}
	}
	if link.Attrs().MTU == mtu {
		return nil
	}
	return k.links.LinkSetMTU(link, mtu)
}

// updateCables gives a running container the routes and the MTU that its overlay networks have in s.
func (k *kernel) updateCables(r network.Record, s network.State, alive Alive) error {
	if !r.IsOnOverlay() {
		return nil
	}
	ns, err := netns.GetFromPid(r.PID)
	if err == nil {
		defer ns.Close()
	}
	if !alive(r.PID, r.Start) { // or the namespace is another process's
		return nil
	}
	var inside *netlink.Handle
	if err == nil {
		inside, err = netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	}
	if err != nil {
		return fmt.Errorf("enter the network of container %s: %w", r.Name, err)
	}
	defer inside.Close()
	for i, e := range r.Endpoints {
		n, ok := s.Net(e.Network)
		if !ok || !n.IsOverlay() {
			continue
		}
		// A cable that is missing or down is being connected, see catchUp, or has just gone.
		err := k.updateCable(cableOf(r, i, n, s), n, e.Address == r.Address, inside)
		if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) && !errors.Is(err, unix.ENETUNREACH) && !errors.Is(err, unix.ENETDOWN) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("update container %s on network %s: %w", r.Name, n.Name, err)
		}
	}
	return nil
}

// updateCable is updateCables for one network. first: it has the default route, unless it is internal.
func (k *kernel) updateCable(c veth, n network.Named, first bool, inside *netlink.Handle) error {
	if _, err := withMTU(k.links, c.link, c.mtu); err != nil {
		return err
	}
	eth, err := withMTU(inside, c.inside, c.mtu)
	if err != nil {
		return err
	}
	if out := viaGateway(eth, n); first && n.Internal {
		if err := inside.RouteDel(out); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	} else if first {
		if err := inside.RouteAdd(out); err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return routeBlocks(c, n, eth, inside)
}

// withMTU finds a link, and sets its MTU.
func withMTU(h *netlink.Handle, name string, mtu int) (netlink.Link, error) {
	link, err := h.LinkByName(name)
	if err != nil || link.Attrs().MTU == mtu {
		return link, err
	}
	return link, h.LinkSetMTU(link, mtu)
}

// viaGateway is a container's default route on a network.
func viaGateway(eth netlink.Link, n network.Named) *netlink.Route {
	return &netlink.Route{LinkIndex: eth.Attrs().Index, Dst: ipNet(0, 0), Gw: n.Gateway.Bytes()}
}

// routeBlocks leads a container to an overlay network through the gateway, wherever its default route goes.
func routeBlocks(c veth, n network.Named, eth netlink.Link, inside *netlink.Handle) error {
	if !n.IsOverlay() {
		return nil
	}
	all := slices.Concat(n.Blocks, n.NeighbourRoutes())
	if c.names {
		all = append(all, network.Prefix{Base: network.NamesFar, Bits: 32})
	}
	for _, to := range all {
		route := viaGateway(eth, n)
		route.Dst = ipNet(to.Base, to.Bits)
		if err := inside.RouteReplace(route); err != nil {
			return fmt.Errorf("set the container's route to %s: %w", to, err)
		}
	}
	return nil
}

// catchUp updates a container that was connected as s says, if [UpdateOverlays] has run meanwhile:
// cables are connected without the lock.
func catchUp(d *network.Dir, r network.Record, s network.State, alive Alive) error {
	changed := func(e network.Endpoint) bool {
		used, _ := s.Net(e.Network)
		if !used.IsOverlay() {
			return false
		}
		now, ok := d.Overlays().Get(e.Name)
		return ok && now.ID == used.ID && !now.SameOverlay(used)
	}
	if !slices.ContainsFunc(r.Endpoints, changed) {
		return nil
	}
	return withState(d, alive, func(k *kernel, s network.State, _ []network.Record) error { return k.updateCables(r, s, alive) })
}

// cableOf describes the i-th cable of a container, which leads to n.
func cableOf(r network.Record, i int, n network.Named, s network.State) veth {
	c := veth{link: network.LinkName(r.ID), inside: fmt.Sprintf("eth%d", i), mtu: cmp.Or(n.MTU, s.MTU)}
	if i > 0 {
		c.link = network.ExtraLinkName(r.ID, i)
	}
	first := r.All()[i].Address == r.Address
	c.hairpin = len(r.Ports) > 0 && first || n.IsOverlay() // a service address may lead to the caller itself
	c.out = !n.Internal && first
	c.names = i == slices.IndexFunc(r.Endpoints, func(e network.Endpoint) bool { return e.Overlay })
	return c
}
