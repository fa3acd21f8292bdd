package routed

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// SocketOf returns the socket unit that holds all routed ports of a service, and starts it.
func (h *Hook) SocketOf(service unit.Name) unit.Name {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.files[service]
	if f == nil || f.contained {
		return ""
	}
	for socket, started := range h.starts {
		if started == service && f.isServedAt(h.sockets[socket]) {
			return socket
		}
	}
	return ""
}

// ServiceOf returns the routed service that a socket unit starts.
func (h *Hook) ServiceOf(socket unit.Name) unit.Name {
	h.mu.Lock()
	defer h.mu.Unlock()
	if service := h.starts[socket]; h.files[service] != nil {
		return service
	}
	return ""
}

// isServedAt says whether some ports include all that the unit's routes lead to.
func (f *file) isServedAt(ports []uint16) bool {
	facts := unit.BackendFacts{Ports: func() []uint16 { return ports }}
	return !slices.ContainsFunc(f.options.Routing().Ports(), func(option uint16) bool {
		b, err := f.text.BackendAt(f.name, f.options, option, facts)
		return err != nil || !slices.Contains(ports, b.Port)
	})
}

// socketPortsOf returns the ports that socket units hold for a service. The lock is held.
func (h *Hook) socketPortsOf(f *file) (ports []uint16) {
	if f.socket != "" || f.contained {
		return h.sockets[f.socket]
	}
	for socket, started := range h.starts {
		if started == f.name {
			ports = append(ports, h.sockets[socket]...)
		}
	}
	return ports
}
