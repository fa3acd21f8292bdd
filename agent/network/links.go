package network

import (
	"slices"
	"strings"
)

// ForContainers says whether an interface is, by its name, a bridge that leads to no other machine.
func ForContainers(name string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return ForOverlays(name) || slices.ContainsFunc([]string{"nsr", "docker", "podman"}, begins)
}

// ForOverlays says whether an interface belongs to overlay networks. Its address is never the
// machine's, even if it is in the network that Address= names.
func ForOverlays(name string) bool {
	return name == Tunnel || strings.HasPrefix(name, OverlayLinkPrefix)
}
