package network

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// Tunnel is the link by which the packets of overlay networks leave and enter the machine.
const Tunnel = "clusterd-wg"

// UnreachableMetric marks our routes that keep the addresses of overlay networks from leaving
// the machine outside the tunnel.
const UnreachableMetric = 2_000_007_425

// Overlays has this machine's machine subnets of overlay networks. clusterd-overlay.service puts one there
// as [Named.Pending] until it has rules, and then routes. It runs nsrun-network overlays after it
// has added, changed or removed one, and after it has made the tunnel's link anew.
const Overlays Definitions = RunDir + "/overlays"

// ProbePort is the UDP port at which machines ask each other's gateways, through the tunnel.
const ProbePort = 7426

// OverlayLinkPrefix begins the name of each bridge of an overlay network.
const OverlayLinkPrefix = "nso-"

// OverlayLink is the name of the bridge that has a slice. No two machine subnets of a machine overlap.
func OverlayLink(slice Prefix) string {
	return fmt.Sprintf("%s%08x", OverlayLinkPrefix, uint32(slice.Base))
}

// Overlay is a machine's machine subnet of an overlay network.
func Overlay(name string, slice Prefix, blocks []Prefix, internal bool, mtu int) Named {
	return Named{
		ID: fmt.Sprintf("%08x%08x%048x", hash(name), uint32(slice.Base), slice.Bits), Name: name, Link: OverlayLink(slice),
		Subnet: slice, Gateway: slice.Gateway(), Blocks: blocks, Internal: internal, MTU: mtu,
	}
}

// IsOverlay says whether n is a machine subnet of an overlay network.
func (n Named) IsOverlay() bool { return len(n.Blocks) > 0 }

// SameOverlay says whether two definitions give a machine subnet the same bridge and rules.
func (n Named) SameOverlay(other Named) bool {
	return n.ID == other.ID && n.Internal == other.Internal && n.Ingress == other.Ingress && n.MTU == other.MTU && slices.Equal(n.Blocks, other.Blocks)
}

// HasOverlays says whether an overlay network has its bridge and rules.
func (s State) HasOverlays() bool { return slices.ContainsFunc(s.Nets, Named.IsOverlay) }

// Overlays is [Overlays] for the run directory of d.
func (d *Dir) Overlays() Definitions {
	return Definitions(filepath.Join(filepath.Dir(d.root), filepath.Base(string(Overlays))))
}

// Await waits until settled accepts whether an overlay network works here.
func (d Definitions) Await(name string, limit time.Duration, settled func(works bool) bool) (Named, error) {
	const pause = 10 * time.Millisecond // it happens once for each network and machine
	for end := time.Now().Add(limit); ; time.Sleep(pause) {
		if n, ok := d.Get(name); settled(ok && !n.Pending) {
			return n, nil
		}
		if time.Now().After(end) {
			return Named{}, fmt.Errorf("overlay network %s has not reached this machine in %s; see clusterctl network list, and on this machine systemctl status clusterd-overlay.service", name, limit)
		}
	}
}
