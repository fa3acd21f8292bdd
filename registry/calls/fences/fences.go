package fences

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// ReportCall reports a fence of the calling machine that is over.
var ReportCall = rpc.Call[Fence, api.None]{Method: "POST", Path: "/fences", Allow: api.ForMachines, Scope: api.ControlOnly,
	Summary: "Report that the caller had stopped its units with Fencing=lease"}

// UnitsMax is the most units in one report.
const UnitsMax = 1000

// Fence is a time during which a machine's units with Fencing=lease were not allowed to run.
type Fence struct {
	Units    []unit.Name   `json:"units"` // that were stopped
	Cause    Cause         `json:"cause"`
	Duration time.Duration `json:"durationNanoseconds"` // until the machine had a lease again; 0: not known
}

// Cause is why a machine's lease was not renewed.
type Cause string

const (
	NoAnswer Cause = "no-answer" // clusterd ran, and sent heartbeats
	Stalled  Cause = "stalled"   // clusterd did not get to run
	Stopped  Cause = "stopped"   // clusterd has started since the last acknowledged heartbeat
	Watchdog Cause = "watchdog"  // the deadline has not passed, by the machine's clock
)

// Reason describes the fence's cause and duration.
func (f Fence) Reason() string {
	cause := "the machine's lease was not renewed"
	switch f.Cause {
	case NoAnswer:
		cause = "the control machines did not acknowledge the machine's heartbeats"
	case Stalled:
		cause = "clusterd or its whole machine was frozen or overloaded"
	case Stopped:
		cause = "clusterd was stopped or had crashed, and got no new lease in time"
	case Watchdog:
		cause = "cluster-lease.service hung or was killed, or the machine's clock stood still"
	}
	if f.Duration <= 0 {
		return "stopped because " + cause
	}
	return "stopped for " + max(time.Second, f.Duration.Round(time.Second)).String() + " because " + cause
}
