package snapshots

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
)

// checkScenario refuses what a deployer could not do. within is nil for other callers.
func checkScenario(within *visibility.Scope, s api.Scenario) error {
	if within == nil {
		return nil
	}
	if len(s.Lose)+len(s.RemoveMachines)+len(s.Settings) > 0 || s.Rebalance {
		return api.Refused("simulate: refused: a deployer may simulate only changes of its own units, not of machines")
	}
	for _, add := range s.Add {
		if err := within.CheckFree("simulate", add.Unit); err != nil && add.File != "" {
			return err
		} else if err != nil {
			return status.UnknownUnit(add.Unit)
		}
		if err := visibility.CheckNoProbes("simulate", add.Unit, s.Files[add.File]); err != nil {
			return err
		}
	}
	return nil
}
