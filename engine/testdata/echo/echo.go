// Package echo is an example of a controller. It answers each record below ping/ with one below pong/.
package echo

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// Controller holds the records that have no answer yet.
type Controller struct {
	*state.State
	open map[string]bool
	due  time.Time
}

// New returns the controller.
func New(s *state.State) *Controller { return &Controller{State: s, open: map[string]bool{}} }

// Attach implements [controller.Controller].
func (ec *Controller) Attach(h *controller.Hooks) {
	h.Watch("ping/", func(name string, e registry.Event) { state.SetMember(ec.open, name, !e.Deleted) })
	h.Watch("pong/", func(name string, _ registry.Event) { delete(ec.open, name) })
	h.Pause.Add(func() { ec.due = time.Time{} })
	h.Deadline.Add(func() time.Time { return ec.due })
}

// Decide implements [controller.Decider].
func (ec *Controller) Decide(now time.Time) (changes []state.Change) {
	ec.due = time.Time{}
	for _, name := range state.SortedKeys(ec.open) {
		c := state.Change{Note: "ping answered"}
		c.Put("pong/"+name, &registry.Probe{}, 0)
		changes, ec.due = append(changes, c), now.Add(ec.Timing.Retry)
	}
	return changes
}
