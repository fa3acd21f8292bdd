package agent

import (
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
)

// wakers is the part of the agent that follows the sockets of routed services.
type wakers struct{ *Agent }

// wakerOf returns the socket unit that starts a routed service; empty: it has none.
func (a wakers) wakerOf(service unit.Name) (socket unit.Name) {
	hook.Each(a.hooks, func(w hook.Waker) { socket = w.SocketOf(service) })
	return socket
}

// wakes says whether a request would start a routed service, because its socket listens.
func (a wakers) wakes(service unit.Name) bool {
	socket := a.units[a.wakerOf(service)]
	return socket != nil && socket.state.Active == "active"
}

// publishWoken reports the service of a socket unit, whose route depends on the socket's state.
func (a wakers) publishWoken(socket unit.Name) {
	if socket.Type() != "socket" {
		return
	}
	hook.Each(a.hooks, func(w hook.Waker) {
		if service := w.ServiceOf(socket); a.units[service] != nil {
			a.publish(service, a.units[service])
		}
	})
}
