// Package carry declares the calls by which a StateDirectory= or an image's volume follows its unit in a
// planned move.
//
// The unit's new machine asks a control machine, which checks the assignment and passes the request on
// to the former machine. Package agent/hook/volumes/carry directs the steps.
package carry

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The calls of the new machine, and of the control machine.
var (
	Call = rpc.Call[Request, api.None]{Method: "POST", Path: "/carry", Allow: api.ForMachines, Scope: api.ControlOnly,
		Media: api.MediaBinary, Summary: "Fetch the StateDirectory= of a unit that has moved to the caller"}
	LocalCall = rpc.Call[Request, api.None]{Method: "POST", Path: "/local/carry", Allow: api.ForControl,
		Scope: api.EachMachine, Media: api.MediaBinary, Summary: "Give up the StateDirectory= of a unit that has left"}
)

// Request is one step for one directory.
type Request struct {
	Step      Step               `json:"step"`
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
func (r Request) Volume() string {
	if unit.IsDirectory(r.Directory) {
		return unit.StateVolume(r.Directory)
	}
	return r.Directory
}

// Step says what the former machine is to do.
type Step string

// The steps, in their order.
const (
	Measure Step = "measure" // answers with a Survey
	Send    Step = "send"    // answers with a tar archive
	Discard Step = "discard" // deletes the directory, or answers with the reason why it stays
)

// Survey is what the former machine has.
type Survey struct {
	// Exists is false if there is nothing to fetch: the machine has no such directory, has sent it
	// as a part of Request.Within, or has only an image's files in it.
	Exists    bool  `json:"exists"`
	Bytes     int64 `json:"bytes"`
	IsPrivate bool  `json:"private,omitempty"` // its unit has had DynamicUser=
}
