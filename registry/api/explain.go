package api

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ExplainRequest asks why a unit is where it is, or nowhere.
type ExplainRequest struct {
	Unit unit.Name `json:"unit"`
	// File is what its file would be; empty: what the cluster has.
	File []byte `json:"file,omitempty"`
	// After are moves of other units that count as done; only Unit and To of each are read.
	// An older server ignores them.
	After []Move `json:"after,omitempty"`
}

// Explanation says for each machine what keeps a unit off it.
type Explanation struct {
	Unit unit.Name `json:"unit"`
	// Wanted says that the unit is to run now. If it is false, the rest assumes that it were.
	Wanted bool `json:"wanted"`
	// Pending says that it is not, or would not be, where it should be.
	Pending  bool             `json:"pending,omitempty"`
	On       []MachineName    `json:"on,omitempty"`
	With     []unit.Name      `json:"with,omitempty"` // units that have to be on the same machine
	Machines []MachineReasons `json:"machines"`       // all that are registered, by id
	Rules    []RuleCount      `json:"rules,omitempty"`
	// Change is the smallest single change after which it would be where it should
	// be, in words; empty when it is, or when none is known.
	Change string `json:"change,omitempty"`
	// Waits is why a unit that is on an unsuitable machine isn't moved yet.
	Waits string `json:"waits,omitempty"`
	// Unhealthy is what the checks of its containers say where they fail.
	Unhealthy []Ailment `json:"unhealthy,omitempty"`
}

// Ailment is why a unit is unhealthy on a machine.
type Ailment struct {
	MachineName
	Why string `json:"why"`
}

// MachineName is a machine's id, and what people call it.
type MachineName struct {
	Machine  registry.MachineID `json:"machine"`
	Hostname string             `json:"hostname,omitempty"`
}

// MachineReasons are all that keeps a unit off one machine; it fits when there
// are none.
type MachineReasons struct {
	MachineName
	Reasons []Reason `json:"reasons,omitempty"`
}

// Reason is one rule that keeps a unit off a machine, and how.
type Reason struct {
	Rule   string `json:"rule"`
	Detail string `json:"detail"`
}

// RuleCount is how many machines a rule refuses.
type RuleCount struct {
	Rule     string `json:"rule"`
	Machines int    `json:"machines"`
}
