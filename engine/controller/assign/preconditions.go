package assign

import (
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"slices"
)

// guardedPorts are the [unit.Routing.GuardedPorts] of a unit, also for the guards that a rollback has kept.
func (as *Assigner) guardedPorts(u *state.Unit) []uint32 {
	routingIn := func(file string) unit.Routing {
		loaded, err := container.Load(u.Name, as.Records.Text(unit.Hash(file)))
		if err != nil {
			return unit.Routing{} // such a text has never run
		}
		options, _ := loaded.File.Options(u.Name) // likewise
		return options.Routing()
	}
	routing := as.Files.Routing(u)
	if len(routing.Rules) == 0 {
		return nil
	}
	for _, kept := range status.KeptRules(u.Record, as.Records.Get, routingIn) {
		routing.Rules = append(slices.Clip(routing.Rules), kept.Rule)
	}
	return routing.GuardedPorts()
}
