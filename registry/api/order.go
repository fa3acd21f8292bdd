package api

import (
	"context"
	"io"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Order is one of systemctl's verbs for a unit, to be carried out on the machine it is on.
type Order struct {
	Verb       string   `json:"verb"`                 // show, list-dependencies; kill, reload, reset-failed, freeze, thaw
	Properties []string `json:"properties,omitempty"` // of show; empty: all
	Signal     string   `json:"signal,omitempty"`     // of kill; empty: SIGTERM
	Whom       string   `json:"whom,omitempty"`       // of kill: main, control or all; empty: all
	// Also are further units of the same machine for show, which prints an empty line before
	// each. An older clusterd ignores them.
	Also []unit.Name `json:"also,omitempty"`
}

// OrderUnitsMax is how many units one order may be about.
const OrderUnitsMax = 100

// Looks reports whether the order is read-only.
func (o Order) Looks() bool { return o.Verb == "show" || o.Verb == "list-dependencies" }

// Check returns an error for an order that no machine would carry out.
func (o Order) Check() error {
	if !o.Looks() && !slices.Contains([]string{"kill", "reload", "reset-failed", "freeze", "thaw"}, o.Verb) {
		return BadRequest("%q is not one of systemctl's verbs that can be passed on", o.Verb)
	}
	if len(o.Also) > 0 && o.Verb != "show" || len(o.Also) >= OrderUnitsMax {
		return BadRequest("%s of %d units: only show takes several, and at most %d", o.Verb, len(o.Also)+1, OrderUnitsMax)
	}
	for _, name := range o.Also {
		if full, err := unit.ParseName(string(name)); err != nil || full != name {
			return BadRequest("%s: %q is not the full name of a unit", o.Verb, name)
		}
	}
	return nil
}

// Order asks a unit's machine to carry out an order, and copies the output of systemctl
// to w. It returns that command's exit code. The machine may be empty if only one has
// the unit.
func (c *Client) Order(ctx context.Context, name unit.Name, m registry.MachineID, o Order, w io.Writer) (int, error) {
	return o.call(LookCall, OrderCall).At(string(name)).With("machine", optional(m)...).Copy(ctx, c, o, w)
}

// LocalOrder is Order for the machine the client is connected to.
func (c *Client) LocalOrder(ctx context.Context, name unit.Name, o Order, w io.Writer) (int, error) {
	return o.call(LocalLookCall, LocalOrderCall).At(string(name)).Copy(ctx, c, o, w)
}

// call chooses the call for the order. There are two, because a viewer may only read.
func (o Order) call(reading, changing Call[Order, None]) Call[Order, None] {
	if o.Looks() {
		return reading
	}
	return changing
}
