package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// forwarding is where each link has its own setting.
const forwarding = "ipv4/conf/"

// isRouter says whether the machine forwards packets for anybody who wants it. We
// never turn that on: we enable forwarding link by link, so that a program that needs
// it finds it off and sets it, and we can see that it did.
func isRouter() (bool, error) {
	on, err := setting("ipv4/ip_forward")
	if err != nil {
		return false, fmt.Errorf("read whether packets are forwarded: %w", unavailable(err))
	}
	return on == "1", nil
}

// Settings of a link: it doesn't forward, it forwards for whoever set it, or it forwards
// because we set it. The kernel treats all values except 0 the same.
const (
	closed = "0"
	router = "1"
	opened = "2"
)

// routed brings s up to date: which links forward packets for somebody else, while
// the machine as a whole doesn't and we make the other links forward.
func routed(s network.State) (network.State, error) {
	on, err := isRouter()
	if err != nil || on {
		return s, err
	}
	all, err := links()
	if err != nil {
		return s, err
	}
	s.Opened = true
	s.Routers = all[router]
	return s, nil
}

// recordRouters is routed, and stores what has changed: somebody may have set a link,
// or net.ipv4.ip_forward to 0. The lock is held.
func recordRouters(d *network.Dir, before network.State) (network.State, error) {
	s, err := routed(before)
	if err == nil && (s.Opened != before.Opened || !slices.Equal(s.Routers, before.Routers)) {
		err = d.PutState(s)
	}
	return s, err
}

// Rules returns the rules that this machine needs for live containers.
func Rules(s network.State, live []network.Record) (network.Ruleset, error) {
	s.Inbound = inboundOf(live)
	router, err := isRouter()
	if router || err != nil {
		return network.Rules(s, s.Routed(), live), err
	}
	return network.Rules(s, network.AskForOthers, live), nil
}

// enableForwarding makes each link forward packets. Before that it installs rules that limit
// forwarding to live containers.
func (k *kernel) enableForwarding(s network.State, live []network.Record, again bool) error {
	all, err := links()
	if err != nil {
		return err
	}
	made, err := k.makeProbeLink()
	if err != nil {
		return fmt.Errorf("make the link %s: %w", network.Ask, err)
	}
	// Links that are closed again: the machine is not a router any more.
	again = again || made || len(all[closed]) > 0
	if err := applyOrDoWithoutCopies(network.Rules(s, network.AskForOthers, live), again); err != nil {
		return err
	}
	for _, name := range all[closed] {
		if err := pass(name, opened); err != nil {
			return err
		}
	}
	return nil
}

// applyOrDoWithoutCopies is apply for any kernel.
func applyOrDoWithoutCopies(r network.Ruleset, again bool) error {
	err := apply(r, again)
	if err != nil && errors.Is(unavailable(err), ErrUnavailable) {
		return apply(withoutCopies(r), again)
	}
	return err
}

// withoutCopies returns the rules for a kernel that can't copy packets.
func withoutCopies(r network.Ruleset) network.Ruleset {
	if r.Others == network.AskForOthers {
		r.Others = network.DropOthers
	}
	r.Inbound.NoCopies = true
	return r
}

// closeLinks takes enableForwarding back. Links that somebody else set stay as they are, and so
// do all where the machine has become a router.
func closeLinks() error {
	if on, err := isRouter(); err != nil || on {
		return err
	}
	all, err := links()
	if err != nil {
		return err
	}
	for _, name := range all[opened] {
		if err := pass(name, closed); err != nil {
			return err
		}
	}
	on, err := isRouter()
	if err != nil || !on {
		return err
	}
	for _, name := range all[opened] { // it became one in between
		if err := pass(name, router); err != nil {
			return err
		}
	}
	return nil
}

func pass(link, value string) error {
	err := set(forwarding+link+"/forwarding", value)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the link has gone
	}
	return err
}

// links returns those with each setting, and "default", which is for future links.
// The machine's own ends of containers' cables don't count, as the bridge has their
// packets.
func links() (map[string][]string, error) {
	entries, err := os.ReadDir(settings + forwarding)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	found := map[string][]string{}
	for _, e := range entries {
		name := e.Name()
		isForCopies := slices.Contains([]string{network.Ask, network.Told, network.Admit, network.Admitted}, name)
		isNoLink := name == "all" || name == "lo"
		if isNoLink || isForCopies || strings.HasPrefix(name, network.LinkName("")) {
			continue
		}
		value, err := setting(forwarding + name + "/forwarding")
		if err != nil {
			continue // the link has gone
		}
		if value != closed && value != opened {
			value = router
		}
		found[value] = append(found[value], name)
	}
	return found, nil
}

// makeProbeLink makes the cable by which rules learn whether the machine is a router,
// see network.AskForOthers.
func (k *kernel) makeProbeLink() (made bool, err error) {
	return k.makeCopyCable(copyCable{out: network.Ask, in: network.Told, hop: network.Asked}, func(in netlink.Link) error {
		back := &netlink.Route{LinkIndex: in.Attrs().Index, Dst: ipNet(network.Asker, 32), Scope: netlink.SCOPE_LINK}
		return k.links.RouteReplace(back)
	})
}

// copyCable leads the packets that a rule has copied back into the machine.
type copyCable struct {
	out, in string
	hop     network.Address // that the rule names
	mtu     int             // zero: the default
}

// makeCopyCable makes a cable, unless it is there. prepare gets its receiving end, before any packet can pass.
func (k *kernel) makeCopyCable(c copyCable, prepare func(in netlink.Link) error) (made bool, err error) {
	if link, err := k.links.LinkByName(c.out); err == nil {
		if link.Attrs().Flags&net.FlagUp != 0 {
			return false, k.routeCopies(c, link) // the process that made it may have been killed before this
		}
		if err := k.links.LinkDel(link); err != nil { // the process that made it was killed halfway
			return false, err
		}
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = c.out
	attrs.Group = linkGroup
	attrs.MTU = c.mtu
	// Both have the same address, so that each packet is for the other end.
	if attrs.HardwareAddr, err = net.ParseMAC(network.Asker.Hardware()); err != nil {
		return false, err
	}
	out := &netlink.Veth{LinkAttrs: attrs, PeerName: c.in, PeerHardwareAddr: attrs.HardwareAddr}
	if err := k.links.LinkAdd(out); err != nil {
		return false, err
	}
	in, err := k.links.LinkByName(c.in)
	if err != nil {
		return false, err
	}
	if err := pass(c.in, closed); err != nil {
		return false, err
	}
	for _, name := range []string{c.out, c.in} {
		err := set("ipv6/conf/"+name+"/disable_ipv6", "1")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	if err := errors.Join(k.links.LinkSetUp(in), prepare(in)); err != nil {
		return false, err
	}
	return true, errors.Join(k.links.LinkSetARPOff(out), k.links.LinkSetUp(out), k.routeCopies(c, out))
}

// routeCopies leads the copies of packets into a cable. The local table comes before a VPN's.
func (k *kernel) routeCopies(c copyCable, out netlink.Link) error {
	return k.links.RouteReplace(&netlink.Route{
		LinkIndex: out.Attrs().Index, Dst: ipNet(c.hop, 32), Scope: netlink.SCOPE_LINK, Table: unix.RT_TABLE_LOCAL,
	})
}
