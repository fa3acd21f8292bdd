package monitorcalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// RepairCall starts and stops nothing.
var RepairCall = rpc.Call[Repair, api.None]{
	Method: "POST", Path: "/problems/repairs", Allow: api.ForOperators | api.ForDeployers, Audit: "rollback accepted",
	Summary: "Record that the applied files match what rollbacks have restored, which ends their problems",
}

// Repair names the rollbacks whose result matches the caller's files. Later rollbacks stay problems.
type Repair struct {
	Set     string `json:"set,omitempty"`
	Release string `json:"release,omitempty"` // the ID of the set's failed release; empty: none
	// Units has the generations of the changes that were taken back.
	Units map[unit.Name]uint64 `json:"units,omitempty"`
}
