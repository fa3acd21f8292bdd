// This file declares the call by which a machine reports that it has fenced its units.
//
// A fenced machine can't reach the cluster, and there may be no leader to notice. So the machine
// reports afterwards, and a control machine logs the events.

package calls

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// ReportFenceCall reports a fence of the calling machine that is over.
var ReportFenceCall = rpc.Call[Fence, api.None]{Method: "POST", Path: "/fences", Allow: api.ForMachines,
	Scope:   api.ControlOnly,
	Summary: "Report that the caller had stopped its units with Fencing=lease"}

// FencedUnitsMax is the most units in one report.
const FencedUnitsMax = 1000

// Fence is a time during which a machine's units with Fencing=lease were not allowed to run.
type Fence struct {
	Units    []unit.Name   `json:"units"` // that were stopped
	Cause    FenceCause    `json:"cause"`
	Duration time.Duration `json:"durationNanoseconds"` // until the machine had a lease again; 0: not known
}

// FenceCause is why a machine's lease was not renewed.
type FenceCause string

const (
	FenceNoAnswer FenceCause = "no-answer" // clusterd ran, and sent heartbeats
	FenceStalled  FenceCause = "stalled"   // clusterd did not get to run
	FenceStopped  FenceCause = "stopped"   // clusterd has started since the last acknowledged heartbeat
	FenceWatchdog FenceCause = "watchdog"  // the deadline has not passed, by the machine's clock
)

// Reason describes the fence's cause and duration.
func (f Fence) Reason() string {
	cause := "the machine's lease was not renewed"
	switch f.Cause {
	case FenceNoAnswer:
		cause = "the control machines did not acknowledge the machine's heartbeats"
	case FenceStalled:
		cause = "clusterd or its whole machine was frozen or overloaded"
	case FenceStopped:
		cause = "clusterd was stopped or had crashed, and got no new lease in time"
	case FenceWatchdog:
		cause = "cluster-lease.service hung or was killed, or the machine's clock stood still"
	}
	if f.Duration <= 0 {
		return "stopped because " + cause
	}
	return "stopped for " + max(time.Second, f.Duration.Round(time.Second)).String() + " because " + cause
}
