package node

import (
	"slices"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook/migration"
	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
)

// programIn returns the agent's ProgramOf for the containers in dir.
func programIn(dir *store.Dir) func(unit.Name) agent.Program {
	return func(u unit.Name) agent.Program {
		own, _ := dir.OfUnit(string(u)) // without its record, the unit's file decides
		return agent.Program{
			Listens:      slices.ContainsFunc(own.Containers, migration.Listeners(ingress.AllListeners).Listens),
			HasImageData: slices.ContainsFunc(own.Containers, (*store.Container).HasImplicitVolume),
		}
	}
}
