package oneoff

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// TTL is how long a unit outlives the last renewal. It outlasts an election.
const TTL = 30 * time.Second

// MachineLost is the Why of a unit that was destroyed for that reason. It is a code, which
// clients of all releases compare as a whole, so never reword it.
const MachineLost = "its machine is lost"

// Prefix begins the keys of leases. It is below tokens, which backups leave out.
const Prefix = registry.TokensPrefix + "one-offs/"

// Key includes the set, so that a deployer can neither keep nor end the unit of another.
func Key(set string, name unit.Name) string { return Prefix + set + "/" + string(name) }

// The calls.
var (
	RenewCall = rpc.Call[api.None, api.None]{Method: "PUT", Path: "/sets/{set}/one-offs/{unit}", Allow: api.ForOperators | api.ForDeployers,
		Summary: "Take or renew the lease of a one-off unit for 30 s; take it before the unit is submitted"}
	EndCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/sets/{set}/one-offs/{unit}", Allow: api.ForOperators | api.ForDeployers,
		Summary: "End the lease of a one-off unit, which destroys it", Audit: "one-off unit ended"}
)
