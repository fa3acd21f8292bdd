// This file declares the calls with which a plan looks at files on machines: which machines
// have a path, and which local edits a volume lacks.

package volumecalls

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/edits"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// The calls about paths.
var (
	LocalFindPathsCall = rpc.Call[PathSubjects, FoundPaths]{Method: "POST", Path: "/local/probes",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Which of some paths and devices this machine has"}
	CompareCall = rpc.Call[edits.Query, edits.Answer]{Method: "POST", Path: "/volumes/{volume}/compare",
		Allow:   api.ForOperators | api.ForDeployers,
		Summary: "Which of the caller's files are newer than those in a volume"}
	LocalCompareCall = rpc.Call[edits.Query, edits.Answer]{Method: "POST", Path: "/local/volumes/{volume}/compare",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Which of some files are newer than those in this machine's volume"}
	LocalForecastCall = rpc.Call[NewVolumes, DiskForecast]{Method: "POST", Path: "/local/outlook",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "This machine's space for volumes, and which of some volumes docker has here"}
)

// PathSubjects are absolute paths and CDI names.
type PathSubjects struct {
	Subjects []string `json:"subjects"`
}

// FoundPaths lacks the subjects that are absent.
type FoundPaths struct {
	Findings map[string]registry.Finding `json:"findings,omitempty"`
}

// NewVolumes are the names of volumes that a plan would create.
type NewVolumes struct {
	Names []string `json:"names,omitempty"`
}

// DiskForecast is what a plan needs to know of a machine's disks.
type DiskForecast struct {
	FreeSpace *space.DiskForecast `json:"room,omitempty"`   // nil: not known
	Docker    map[string]string   `json:"docker,omitempty"` // by name, the directories of docker's volumes with files
}
