package node

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
)

// listensIn returns the agent's Listens for the containers in dir.
func listensIn(dir *store.Dir) func(unit.Name) bool {
	return func(u unit.Name) bool {
		own, _ := dir.OfUnit(string(u)) // without its record, a program only gets more time
		return slices.ContainsFunc(own.Containers, isListening)
	}
}

// isListening is false in a shared network, where the sockets may be another program's.
func isListening(c *store.Container) bool {
	hasOwnNetwork := c.Network == "bridge" && c.Pod == ""
	if !c.Running() || !hasOwnNetwork {
		return false
	}
	for _, addresses := range ingress.AllListeners(c.Live.PID) {
		if slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() }) {
			return true
		}
	}
	return false
}
