package routed

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Closer keeps others from the ports behind guards. With the zero value, all ports stay open.
type Closer struct {
	Directory closed.Directory
	// Apply puts the directory's changes in force. It may be slow.
	Apply func() error
}

// access is what a unit's assignment says about its ports.
type access struct {
	isClosed bool
	guarded  hook.Ports // values of port=
}

// unaddressed returns the ports of the machine at which the file alone opens a port of the program.
func (f *file) unaddressed(inside uint16) (ports []uint16) {
	if f.listensItself {
		return []uint16{inside}
	}
	for _, p := range f.text.Listening(f.name, f.options).Published {
		leadsThere := p.Inside <= inside && inside <= p.InsideLast
		if leadsThere && p.Address == "" && p.Fixed() {
			ports = append(ports, p.First+(inside-p.Inside))
		}
	}
	return ports
}

func (f *file) mayShareBridge() bool {
	hasNoOther := len(f.text.Listening(f.name, f.options).Networks) == 0
	joinsIt := hasNoOther || slices.Contains(f.text.RunFlags("network"), "bridge")
	return f.contained && !f.listensItself && joinsIt
}

// insideAhead returns what is closed of the unit's containers for a port=, until the image has told more.
func (f *file) insideAhead(option uint16) []uint16 {
	port := cmp.Or(option, f.text.Listening(f.name, f.options).DefaultPort, closed.AllPorts)
	if !f.mayShareBridge() || port == closed.AllPorts && f.hasSidecar { // the program may need that to begin
		return nil
	}
	return []uint16{port}
}

// closeAhead closes the guarded ports that the file names, before the program can listen on them. It leaves
// out those of another program, which the unit's start will not get.
func (h *Hook) closeAhead(u unit.Name) error {
	h.mu.Lock()
	f := h.files[u]
	guarded := h.access[u].guarded
	var ofSocket []uint16
	if f != nil {
		ofSocket = h.socketPortsOf(f)
	}
	h.mu.Unlock()
	if f == nil || guarded == "" || h.Closer.Apply == nil {
		return nil
	}
	var ahead closed.Ports
	facts := unit.BackendFacts{Ports: func() []uint16 { return ofSocket }}
	for _, option := range f.options.Routing().Ports() {
		if !guarded.Has(option) {
			continue
		}
		if b, err := f.text.BackendAt(u, f.options, option, facts); err == nil {
			ahead.OfMachine = append(ahead.OfMachine, f.unaddressed(b.Port)...)
		}
		ahead.Inside = append(ahead.Inside, f.insideAhead(option)...)
	}
	ahead.OfMachine = slices.DeleteFunc(ahead.OfMachine, func(port uint16) bool { return len(h.Listeners(0, port)) > 0 })
	changed, err := h.Closer.Directory.Set(u, h.Closer.Directory.Get(u).With(ahead))
	if err == nil && (changed || !ahead.IsEmpty()) { // an earlier try may have failed
		err = h.Closer.Apply()
	}
	if err != nil {
		return fmt.Errorf("close the port behind the access rule of %s to other hosts: %w", u, err)
	}
	return nil
}

// closeBehind closes exactly the guarded ports of a run that serves. The lock is held.
func (h *Hook) closeBehind(r *run) {
	a, isKnown := h.access[r.name]
	if !isKnown || len(r.ways) == 0 { // the ports stay as an earlier clusterd, or closeAhead, has left them
		return
	}
	var ports closed.Ports
	for option, w := range r.ways {
		if a.guarded.Has(option) {
			ports = ports.With(w.direct)
		}
	}
	h.setClosed(r.name, ports)
}

// setClosed leaves it to [Hook.Run] to put the change in force.
func (h *Hook) setClosed(u unit.Name, ports closed.Ports) {
	if h.Closer.Apply == nil {
		return
	}
	changed, err := h.Closer.Directory.Set(u, ports)
	if err != nil {
		h.env.Log.Warn("ports behind access rules not updated", "unit", u, "error", err)
	}
	if changed {
		hook.Signal(h.closedChanged)
	}
}

// keepClosed applies the changes of setClosed, until ctx ends.
func (h *Hook) keepClosed(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.closedChanged:
		}
		if err := h.Closer.Apply(); err != nil {
			h.env.Log.Warn("ports behind access rules not updated; retrying", "error", err)
			backoff.Sleep(ctx, lookMax)
			hook.Signal(h.closedChanged)
		}
	}
}
