package published

import (
	"context"
	"fmt"
	"iter"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network"
)

// Hook keeps the files of units in a directory. Make it with New.
type Hook struct {
	hook.Nop
	env hook.Env
	dir network.ClusterPorts
}

var _ hook.Reporter = (*Hook)(nil)

// New returns the hook.
func New(env hook.Env, dir network.ClusterPorts) *Hook { return &Hook{env: env, dir: dir} }

// Adopt keeps the units open that have no file: they were written before ports obeyed the firewall.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	for u := range units {
		if !mayPublish(u) || h.dir.Knows(string(u.Name)) {
			continue
		}
		if err := h.dir.SetOpen(string(u.Name), true); err != nil {
			h.env.Log.Warn("ports of a unit may close at its next start", "unit", u.Name, "error", err)
		}
	}
}

// ReportFirst does nothing: the hook keeps no records.
func (*Hook) ReportFirst(context.Context) {}

// ReportAgain does nothing either.
func (*Hook) ReportAgain() {}

// Notify follows the assignments. One can close a unit's ports without a new file.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) (err error) {
	name := string(u.Name)
	switch {
	case e == hook.Gone:
		err = h.dir.Forget(name)
	case e == hook.Writing && mayPublish(u), e == hook.Done && h.dir.Knows(name):
		err = h.dir.SetOpen(name, !u.ClosesPorts)
	}
	if err != nil {
		return fmt.Errorf("note whether the ports of %s obey the firewall: %w", name, err)
	}
	return nil
}

// mayPublish is true for any service, since a script may start a container.
func mayPublish(u hook.Unit) bool { return u.Name.Type() == "service" }
