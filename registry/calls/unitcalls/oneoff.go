// This file declares the lease by which a client keeps a one-off unit; see unit/container/oneoff.

package unitcalls

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// OneOffTTL is how long a unit outlives the last renewal. It outlasts an election.
const OneOffTTL = 30 * time.Second

// OneOffMachineLost is the Why of a unit that was destroyed for that reason. It is a code, which
// clients of all releases compare as a whole, so never reword it.
const OneOffMachineLost = "its machine is lost"

// OneOffPrefix begins the keys of leases. It is below tokens, which backups leave out.
const OneOffPrefix = registry.TokensPrefix + "one-offs/"

// OneOffKey includes the set, so that a deployer can neither keep nor end the unit of another.
func OneOffKey(set string, name unit.Name) string { return OneOffPrefix + set + "/" + string(name) }

// The calls.
var (
	RenewOneOffCall = rpc.Call[api.None, api.None]{Method: "PUT", Path: "/sets/{set}/one-offs/{unit}",
		Allow:   api.ForOperators | api.ForDeployers,
		Summary: "Take or renew the lease of a one-off unit for 30 s; take it before the unit is submitted"}
	EndOneOffCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/sets/{set}/one-offs/{unit}",
		Allow:   api.ForOperators | api.ForDeployers,
		Summary: "End the lease of a one-off unit, which destroys it", Audit: "one-off unit ended"}
)
