package exec

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/unit"
)

// checkForDeployer refuses a program that would have more rights than a deployer's own units.
// An admin may have put any unit into the set. What counts is the text that the machine has
// loaded, which during an update is not the unit's present one.
func checkForDeployer(within *visibility.Scope, m registry.MachineID, name unit.Name, e api.Exec) error {
	if i := slices.IndexFunc(e.Env, func(entry string) bool { return !strings.Contains(entry, "=") }); i >= 0 {
		return api.BadRequest("exec %s: the variable %s has no value, and a deployer gets none from the machine; write %[2]s=VALUE", name, e.Env[i])
	}
	view := within.View()
	text := view.File(visibility.Loaded(view, m, name))
	if text == nil {
		return api.Conflict("exec %s: its machine has not loaded it; see clusterctl status %[1]s", name)
	}
	if refused := within.Unconfined(name, text); len(refused) > 0 {
		return api.Refused("exec %s: refused: a deployer may run programs only in confined containers, and this unit is not: %v", name, &refused[0])
	}
	return nil
}
