package releaser

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// CheckDestruction returns an error if the caller may not destroy these units of an application.
func CheckDestruction(whole *status.Snapshot, caller control.Caller, set string, names []unit.Name) error {
	return cmp.Or(checkDetached(whole, caller, set), checkNetworks(whole, caller, set, Destruction(names)),
		apply.CheckDestruction(whole, caller, names))
}

// Destructible returns a set's units, sorted, unless the caller may not destroy them.
func Destructible(whole *status.Snapshot, caller control.Caller, set string) ([]unit.Name, error) {
	names := whole.Apps.UnitsWithInstances(set)
	return names, CheckDestruction(whole, caller, set, names)
}

// checkDetached refuses a deployer's destruction of a set if it would leave instances running.
func checkDetached(whole *status.Snapshot, caller control.Caller, set string) error {
	if !caller.IsDeployer() {
		return nil
	}
	names := whole.Apps.UnitsWithInstances(set)
	if i := slices.IndexFunc(names, visibility.New(whole.View, []string{set}).Detached); i >= 0 {
		return visibility.DetachedError(names[i])
	}
	return nil
}

// Destruction returns the changes that destroy units.
func Destruction(names []unit.Name) (changes []api.Change) {
	for _, name := range names {
		changes = append(changes, api.Change{Name: name, Target: api.TargetGone})
	}
	return changes
}
