package ingress

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// MachinePorts says which of some ports a TCP route can't simply have on a machine.
type MachinePorts struct {
	Taken []uint16 `json:"taken,omitempty"` // another program than the proxy listens there
	Login []uint16 `json:"login,omitempty"` // administrators log in there
}

// LocalPortsCall asks about the ports in its body.
var LocalPortsCall = rpc.Call[[]uint16, MachinePorts]{Method: "POST", Path: "/local/ingress/ports",
	Allow: api.ForControl, Scope: api.EachMachine, Summary: "Whether some ports of this machine are free for TCP routes"}

// InspectPorts answers [LocalPortsCall].
func (l Local) InspectPorts(ctx context.Context, asked []uint16) (found MachinePorts) {
	login := l.LoginPorts()
	for _, port := range asked {
		if l.Listening(port) {
			found.Taken = append(found.Taken, port)
		}
		if slices.Contains(login, port) {
			found.Login = append(found.Login, port)
		}
	}
	if proxy, _ := l.ask(ctx); proxy.Status != nil {
		isOwn := func(port uint16) bool { return slices.Contains(proxy.Status.TCP.Listening, port) }
		found.Taken = slices.DeleteFunc(found.Taken, isOwn)
	}
	return found
}
