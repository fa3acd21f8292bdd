package bridge

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
)

// Join is a named network that a container is to be on.
type Join struct {
	Network  string // its name; empty: the machine's own bridge
	Address  network.Address
	IPv6     string
	Hardware string
	Aliases  []string
}

// networks returns those that w names, in its order, and notes the ones whose
// bridges are still to be made. The lock is held, so that nobody removes one.
func (k *kernel) networks(d *network.Dir, s *network.State, w Request, live []network.Record) ([]network.Named, error) {
	var all []network.Named
	for _, j := range w.Joins {
		if j.Network == "" {
			all = append(all, s.Own())
			continue
		}
		if n, ok := d.Overlays().Get(j.Network); ok {
			n, err := k.joinOverlay(d, s, n, live)
			if err != nil {
				return nil, err
			}
			all = append(all, n)
			continue
		}
		n, err := w.Networks.Find(j.Network)
		if err != nil {
			return nil, err
		}
		made, there := s.Net(n.ID)
		if there {
			all = append(all, made)
			continue
		}
		routes, _, err := k.taken(n.Link)
		if err != nil {
			return nil, err
		}
		for _, r := range routes {
			if r.Bits > 0 && r.Overlaps(n.Subnet) {
				return nil, fmt.Errorf("network %s has %s, and this machine has a route to %s by now; make the network again: nsrun network rm %s", n.Name, n.Subnet, r, n.Name)
			}
		}
		if err := d.PutNet(n); err != nil {
			return nil, err
		}
		s.Nets, all = append(s.Nets, n), append(all, n)
	}
	return all, nil
}

// endpoints decides what a container has on each of its networks.
func (w Request) endpoints(networks []network.Named, live []network.Record) (ends []network.Endpoint, err error) {
	who := network.Owner(live)
	for i, j := range w.Joins {
		n := networks[i]
		e := network.Endpoint{Network: n.ID, Name: n.Name, Gateway: n.Gateway, Hardware: j.Hardware, Aliases: j.Aliases, Overlay: n.IsOverlay()}
		either := who
		if n.Subnet6 != "" && j.IPv6 == "" { // the one that goes with it must be free, too
			either = func(a network.Address) string { return cmp.Or(who(a), owner6(live, n.Address6(a))) }
		}
		if e.Address, err = n.Choose(w.Name, j.Address, either); err != nil {
			return nil, err
		}
		if err := address6(n, &e, j.IPv6, live); err != nil {
			return nil, err
		}
		if e.Hardware == "" {
			e.Hardware = e.Address.Hardware()
		}
		ends = append(ends, e)
	}
	return ends, nil
}

// firstExternal is the index of the first network that leads out, -1 where none does.
func firstExternal(networks []network.Named) int {
	for i, n := range networks {
		if !n.Internal {
			return i
		}
	}
	return -1
}

// makeBridges makes the bridges of the named networks that live containers are on, or what is
// missing of them. With idle, overlay networks without a container get theirs, too.
func (k *kernel) makeBridges(s network.State, live []network.Record, idle bool) error {
	for _, n := range s.Nets {
		if len(network.Users(live, n.ID)) > 0 || n.IsOverlay() && idle {
			if err := k.makeBridgeOf(n, s.MTU); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropBridges removes those that nobody is on any more. For overlay networks see dropOverlays.
func (k *kernel) dropBridges(d *network.Dir, s network.State, live []network.Record) error {
	for _, n := range s.Nets {
		if !n.Needed(live) {
			if err := k.dropBridge(d, n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *kernel) dropBridge(d *network.Dir, n network.Named) error {
	link, err := k.links.LinkByName(n.Link)
	if err == nil && link.Type() == "bridge" && link.Attrs().Group == linkGroup {
		err = k.links.LinkDel(link)
	}
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) {
		return fmt.Errorf("remove the bridge %s: %w", n.Link, err)
	}
	return d.DropNet(n.ID)
}
