package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// RebootRequest asks that machines be rebooted one after the other, in this order.
type RebootRequest struct {
	Machines []registry.MachineID `json:"machines"`
}

// Reboot is a machine's pending reboot. It is removed when the machine is back and its
// units are healthy.
type Reboot struct {
	Phase   string    `json:"phase"`            // waiting, leaving, down, back
	Failed  string    `json:"failed,omitempty"` // why nothing more is done about it
	Who     string    `json:"who,omitempty"`
	Ordered time.Time `json:"ordered"`
}

// The words of Reboot.Phase.
const (
	RebootWaiting = "waiting" // for its turn
	RebootLeaving = "leaving" // units leave the machine
	RebootDown    = "down"    // the machine was told to reboot
	RebootBack    = "back"    // it is back, its units not yet
)

// Reboot asks that machines be rebooted. The engine does it, whatever becomes of the client.
func (c *Client) Reboot(ctx context.Context, r RebootRequest) error {
	return RebootCall.Send(ctx, c, r)
}

// DryRunReboot makes all the checks of Reboot, returns the same errors, and changes nothing.
func (c *Client) DryRunReboot(ctx context.Context, r RebootRequest) error {
	return DryRunRebootCall.Send(ctx, c, r)
}

// CancelReboots cancels all reboots, except that of a machine that was already told to reboot.
func (c *Client) CancelReboots(ctx context.Context) error {
	return CancelRebootsCall.Send(ctx, c, None{})
}
