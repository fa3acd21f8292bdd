package deploy

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// DrainIgnores says whether a drain neither waits for a unit of the machine nor names it.
func DrainIgnores(u api.Unit, m registry.MachineID) bool {
	s := u.On(m)
	// A finished job runs nothing, and its data may keep it there.
	finished := u.Finished && (s.Active == "inactive" || s.Active == "failed")
	return Lingers(s) || s.Follows || finished
}

// StaysInDrain says whether a drain leaves a unit where it is.
func StaysInDrain(u api.Unit) bool { return !u.Known || u.Global }
