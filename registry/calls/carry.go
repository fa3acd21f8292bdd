// This file declares the calls by which a StateDirectory= or an image's volume follows its unit in a
// planned move.
//
// The unit's new machine asks a control machine, which checks the assignment and passes the request on
// to the former machine. Package agent/hook/volumes/carry directs the steps.

package calls

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The calls of the new machine, and of the control machine.
var (
	CarryCall = rpc.Call[CarryRequest, api.None]{Method: "POST", Path: "/carry", Allow: api.ForMachines,
		Scope: api.ControlOnly,
		Media: api.MediaBinary, Summary: "Fetch the StateDirectory= of a unit that has moved to the caller"}
	LocalCarryCall = rpc.Call[CarryRequest, api.None]{Method: "POST", Path: "/local/carry", Allow: api.ForControl,
		Scope: api.EachMachine, Media: api.MediaBinary, Summary: "Give up the StateDirectory= of a unit that has left"}
)

// CarryRequest is one step for one directory.
type CarryRequest struct {
	Step      CarryStep          `json:"step"`
	Unit      unit.Name          `json:"unit"`
	Directory string             `json:"directory"` // or the name of an image's volume
	From      registry.MachineID `json:"from"`
	Used      int64              `json:"used"` // as in registry.Carry
	// Within is a directory around this one that the new machine has fetched already.
	Within string `json:"within,omitempty"`
	// Disk is that of the former machine's record, as in registry.Volume. The control machine sets it.
	Disk uint64 `json:"disk,omitempty,string"`
}

// Volume returns the name that the directory has, or would have, as a volume.
func (r CarryRequest) Volume() string {
	if unit.IsDirectory(r.Directory) {
		return unit.StateVolume(r.Directory)
	}
	return r.Directory
}

// CarryStep says what the former machine is to do.
type CarryStep string

// The steps, in their order.
const (
	CarryMeasure CarryStep = "measure" // answers with a Survey
	CarrySend    CarryStep = "send"    // answers with a tar archive
	CarryDiscard CarryStep = "discard" // deletes the directory, or answers with the reason why it stays
)

// CarrySurvey is what the former machine has.
type CarrySurvey struct {
	// Exists is false if there is nothing to fetch: the machine has no such directory, has sent it
	// as a part of Request.Within, or has only an image's files in it.
	Exists    bool  `json:"exists"`
	Bytes     int64 `json:"bytes"`
	IsPrivate bool  `json:"private,omitempty"` // its unit has had DynamicUser=
}
