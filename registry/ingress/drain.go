package ingress

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

const (
	// WithdrawMax is how long a stop waits for an ingress machine or a control machine that is
	// silent, and for a proxy to turn away from the copy.
	WithdrawMax = 2 * time.Second
	// DrainBeat is how often the stream of a drain says that it goes on.
	DrainBeat = 250 * time.Millisecond
)

// Drain is the progress of [DrainCall]. It names ingress machines by their host names, and is
// complete when none is waiting or busy.
type Drain struct {
	Waiting []string `json:"waiting,omitempty"` // may still send new requests
	Busy    []string `json:"busy,omitempty"`    // send no more, and have some under way
	Late    []string `json:"late,omitempty"`    // are not waited for any longer
}

// Complete says whether this is the last line.
func (d Drain) Complete() bool { return len(d.Waiting)+len(d.Busy) == 0 }

// Draining is the progress of [LocalDrainCall].
type Draining struct {
	Drained bool `json:"drained,omitempty"` // this is the last line
}

var (
	// DrainCall is about the caller's own copy of the unit, which it has reported as withdrawn.
	DrainCall = rpc.Call[api.None, Drain]{Method: "GET", Path: "/ingress/drain/{unit}", Allow: api.ForMachines, Media: api.MediaLines, Scope: api.ControlOnly,
		Summary: "Wait until no proxy has requests for a unit of the calling machine"}
	// LocalDrainCall sends its first line when the proxy sends no new requests to the copy, and
	// then one at each [DrainBeat] at which the proxy answers.
	LocalDrainCall = rpc.Call[api.None, Draining]{Method: "GET", Path: "/local/ingress/drain/{machine}/{unit}", Allow: api.ForControl, Media: api.MediaLines, Scope: api.EachMachine,
		Summary: "Wait until this machine's proxy has no requests for a unit of a machine"}
)
