package ports

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

// Reader returns the ports of a unit on the machine that the API runs on.
type Reader func(unit.Name) ([]unitcalls.PublishedPort, error)

type handlers struct {
	*control.Env
	*control.Remote
	read Reader
}

// Routes are the calls for ports. The reader is nil on a machine without units.
func Routes(e *control.Env, remote *control.Remote, read Reader) []handler.Route {
	h := handlers{e, remote, read}
	return []handler.Route{handler.JSON(unitcalls.PortsCall, h.ofUnit), handler.JSON(unitcalls.LocalPortsCall, h.local)}
}

func (h handlers) local(r *handler.Request, _ api.None) (*unitcalls.PublishedPorts, error) {
	name, err := r.UnitName()
	if err != nil {
		return nil, err
	}
	if h.read == nil {
		return nil, control.RunsNothing()
	}
	found, err := h.read(name)
	return &unitcalls.PublishedPorts{Ports: found}, err
}

func (h handlers) ofUnit(r *handler.Request, none api.None) (*unitcalls.PublishedPorts, error) {
	u, err := r.LocateOne(h.Env, "ports of")
	if err != nil {
		return nil, err
	}
	m := u.On[0].Machine
	if m == h.Machine {
		return h.local(r, none)
	}
	client, err := h.Peer(u.Snapshot, m)
	if err != nil {
		return nil, err
	}
	answer, err := rpc.Do(r.Context(), client, rpc.At(unitcalls.LocalPortsCall, string(u.Name)), none)
	return &answer, control.MachineError(u.Snapshot, m, err)
}
