package network

import "fmt"

// Tunnel is the link by which the packets of overlay networks leave and enter the machine.
const Tunnel = "clusterd0"

// Overlays has this machine's slices of overlay networks. clusterd-overlay.service puts one there
// when its tunnel and routes are ready.
const Overlays Definitions = RunDir + "/overlays"

// OverlayLink is the name of the bridge that has a slice. No two slices of a machine overlap.
func OverlayLink(slice Prefix) string { return fmt.Sprintf("nso-%08x", uint32(slice.Base)) }

// Overlay is a machine's slice of an overlay network.
func Overlay(name string, slice Prefix, blocks []Prefix, internal bool, mtu int) Named {
	return Named{
		ID: fmt.Sprintf("%08x%08x%048x", hash(name), uint32(slice.Base), slice.Bits), Name: name, Link: OverlayLink(slice),
		Subnet: slice, Gateway: slice.Gateway(), Blocks: blocks, Internal: internal, MTU: mtu,
	}
}
