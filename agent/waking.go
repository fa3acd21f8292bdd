package agent

import (
	"context"
	"strings"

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

// reopen starts a socket or path that systemd has closed because its service kept failing. Requests can bring
// that about at any moment, so the plan can't know.
func (x *executor) reopen(ctx context.Context, s Action) error {
	states, err := x.Manager.Observe(ctx, []unit.Name{s.Unit})
	is := states[s.Unit]
	hasHitLimit := strings.HasSuffix(is.Result, "-limit-hit")
	if err != nil || is.Active != "failed" || !hasHitLimit {
		return err
	}
	s.Verb = Start
	x.Log.Info("step", "unit", s.Unit, "machine", x.ID, "step", s.String(), "reason", s.Reason)
	return x.Manager.Do(ctx, Request{Action: s})
}

// stopService stops the service of the task's socket unit. If the service is launched, it starts again
// after the socket, as a dependent does. Otherwise its next caller starts it.
func (x *executor) stopService(ctx context.Context, t *task, s Action) error {
	socket := t.unit.Name
	states, err := x.Manager.Observe(ctx, []unit.Name{socket, s.Unit})
	isPulledIn := running(states[socket].Active) // by the service itself, which then has the sockets
	if err != nil || isPulledIn || !running(states[s.Unit].Active) {
		return err
	}
	s.Verb = Stop
	x.Log.Info("step", "unit", s.Unit, "machine", x.ID, "step", s.String(), "reason", s.Reason)
	r := Request{Action: s}
	r.Dependents = func(along []unit.Name) error { return x.ledger.addDependents(socket, append(along, s.Unit)) }
	x.withdrawFirst(ctx, &t.withdrawal, &r)
	return x.Manager.Do(ctx, r)
}
