// This file declares the calls for the past CPU and memory of units. Each agent keeps a day of
// them in memory; the registry has none.

package monitorcalls

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// UsageKept is how long a machine keeps samples.
const UsageKept = 24 * time.Hour

var (
	// UsageHistoryCall asks the machines for the past of the units that match one of the names, or of all.
	// since is a duration, such as 1h; the default is a day. samples is the most that a series may
	// have: neighbours are merged, so samples=1 gives the mean and the peak.
	UsageHistoryCall = rpc.Call[api.None, UsageHistory]{Method: "GET", Path: "/usage/past", Query: "since samples name...", Allow: api.ForViewers | api.ForDeployers,
		Summary: "CPU and memory of units over the last day"}
	// LocalUsageHistoryCall asks one machine. Its series don't name the machine.
	LocalUsageHistoryCall = rpc.Call[UsageQuery, UsageHistory]{Method: "POST", Path: "/local/usage/past", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "CPU and memory of this machine's units over the last day"}
	// MetricsCall is separate from [api.MetricsCall] because its answer grows with the cluster.
	MetricsCall = rpc.Call[api.None, api.None]{Method: "GET", Path: "/metrics/units", Allow: api.ForViewers, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "Metrics of each unit for Prometheus"}
)

// UsageQuery selects samples of one machine. It has ages and no times, because clocks may differ.
type UsageQuery struct {
	Since time.Duration `json:"sinceNanoseconds"` // samples that ended earlier are left out
	Globs []string      `json:"globs,omitempty"`  // none: all units
	// Owned, unless it is empty, has the only units to answer for, each with its age. Samples that
	// began earlier are those of another unit of that name.
	Owned map[unit.Name]time.Duration `json:"ownedNanoseconds,omitempty"`
	// SamplesEach and SamplesTotal are the most samples of one series, and of all. Both are at least 1.
	SamplesEach  int `json:"samplesEach"`
	SamplesTotal int `json:"samplesTotal"`
}

// UsageHistory is the answer of [UsageHistoryCall].
type UsageHistory struct {
	Series  []UsageSeries `json:"series"`            // by unit and machine
	Missing []string      `json:"missing,omitempty"` // why some machines' series are not listed
}

// UsageSeries is what a unit has used on one machine.
type UsageSeries struct {
	Unit unit.Name `json:"unit"`
	api.MachineName
	Samples []UsageSample `json:"samples"` // the oldest first; there are none for times when it did not run
}

// UsageSample covers the time from Time - Span to Time. If it was merged from samples with gaps between
// them, it began earlier: Span counts only the time in which the unit ran.
type UsageSample struct {
	Time       time.Time     `json:"time"`
	Span       time.Duration `json:"spanNanoseconds"`
	CPUs       float64       `json:"cpus"`        // the mean; 1 is one core
	CPUsPeak   float64       `json:"cpusPeak"`    // the most between two readings
	Memory     uint64        `json:"memoryBytes"` // the most that was seen
	MemoryMean uint64        `json:"memoryMeanBytes"`
}
