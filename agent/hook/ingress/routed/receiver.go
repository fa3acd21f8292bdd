package routed

import (
	"errors"
	"slices"

	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Receiver is the service that takes encrypted calls for this machine's routed ports.
type Receiver struct {
	// Install opens its port. It may be slow, and is called again only after an error.
	Install func() error
	// SetPorts replaces the ports of a unit to which it connects the ingress. It must be quick.
	SetPorts func(u unit.Name, ports []uint16) error
	// SetTargets does the same for the ports that the machine's address lacks.
	SetTargets func(u unit.Name, targets map[uint16]backends.Target) error
}

// installReceiver comes before the start of a routed unit.
func (h *Hook) installReceiver(f *file) {
	if f == nil || h.Receiver.Install == nil || h.hasReceiver.Load() {
		return
	}
	if err := h.Receiver.Install(); err != nil {
		h.env.Log.Warn("the ingress can't call this machine's units outside of overlay networks", "unit", f.name, "error", err)
		return
	}
	h.hasReceiver.Store(true)
}

// relay opens the ports of a backend in the receiver, before a report invites calls. The lock is held.
func (h *Hook) relay(r *run, f found) found {
	b := f.backend
	if b.Port == 0 || b.Network != "" || h.Receiver.Install == nil {
		return f
	}
	var ports []uint16
	targets := map[uint16]backends.Target{}
	if b.ByUnit {
		for _, w := range f.ways {
			targets[w.inside] = w.target
		}
	} else {
		ports = portsOf(b)
	}
	b.Relayed = h.hasReceiver.Load() && h.setRelayed(r.name, ports, targets)
	if !b.Relayed {
		return r.problem(Container{Name: f.container}, bindMax, "its machine takes no encrypted calls of the ingress; see journalctl -u clusterd -u clusterd-backends.socket there")
	}
	return f
}

func (h *Hook) setRelayed(u unit.Name, ports []uint16, targets map[uint16]backends.Target) (done bool) {
	if h.Receiver.Install == nil {
		return false
	}
	err := errors.Join(h.Receiver.SetPorts(u, ports), h.Receiver.SetTargets(u, targets))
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
