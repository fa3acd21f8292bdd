package routed

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Receiver is the service that takes encrypted calls for this machine's routed ports.
type Receiver struct {
	// Install opens its port. It may be slow, and is called again only after an error.
	Install func() error
	// SetPorts replaces the ports of a unit to which it connects the ingress. It must be quick.
	SetPorts func(u unit.Name, ports []uint16) error
}

// installReceiver comes before the start of a unit that the ingress may call outside of overlay networks.
func (h *Hook) installReceiver(f *file) {
	if f == nil || h.Receiver.Install == nil || h.hasReceiver.Load() {
		return
	}
	if l := f.text.Listening(f.name, f.options); !l.OnMachine && len(l.Published) == 0 && !l.PublishesMore {
		return
	}
	if err := h.Receiver.Install(); err != nil {
		h.env.Log.Warn("the ingress calls this machine's units unencrypted", "unit", f.name, "error", err)
		return
	}
	h.hasReceiver.Store(true)
}

// relay opens the ports of a backend in the receiver, before a report invites calls. The lock is held.
func (h *Hook) relay(u unit.Name, f found) found {
	if b := f.backend; b.Port != 0 && b.Network == "" && h.hasReceiver.Load() {
		b.Relayed = h.setRelayedPorts(u, portsOf(b))
	}
	return f
}

func (h *Hook) setRelayedPorts(u unit.Name, ports []uint16) (done bool) {
	if !h.hasReceiver.Load() {
		return false
	}
	err := h.Receiver.SetPorts(u, ports)
	if err != nil {
		h.env.Log.Warn("ports for encrypted calls of the ingress not updated", "unit", u, "error", err)
	}
	return err == nil
}

// portsOf returns the ports of a backend, sorted.
func portsOf(b *registry.Backend) []uint16 {
	ports := []uint16{uint16(b.Port)}
	for _, port := range b.Ports {
		ports = append(ports, uint16(port))
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
