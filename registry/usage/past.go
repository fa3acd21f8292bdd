package usage

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// PastCall asks the machines for the past of the units that match one of the names, or of all.
// since is a duration, such as 1h.
var PastCall = api.Call[api.None, Past]{Method: "GET", Path: "/usage/past", Query: "since name...", Allow: api.ForViewers | api.ForDeployers,
	Summary: "CPU and memory of units over the last day"}

// Past is the answer of [PastCall].
type Past struct {
	Series  []Series `json:"series"`            // by unit and machine
	Missing []string `json:"missing,omitempty"` // why some machines' series are not listed
}

// Series is what a unit has used on one machine.
type Series struct {
	Unit unit.Name `json:"unit"`
	api.MachineName
	Samples []Sample `json:"samples"` // the oldest first; there are none for times when it did not run
}

// Sample covers the time from Time - Span to Time.
type Sample struct {
	Time   time.Time     `json:"time"`
	Span   time.Duration `json:"spanNanoseconds"`
	CPUs   float64       `json:"cpus"`        // the mean; 1 is one core
	Memory uint64        `json:"memoryBytes"` // the most that was seen
}
