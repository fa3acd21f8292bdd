package visibility

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit"
)

// Loaded returns the cluster's file that a machine has under a unit's name; empty if it has none.
// Only then is the machine's unit of that name the cluster's: a deployer may call a unit
// ssh.service, and must not get the journal or the processes of the machine's own.
func Loaded(view registry.View, m registry.MachineID, name unit.Name) unit.Hash {
	return unit.Hash(registry.Lookup[registry.Observed](view, registry.ObservedKey(m, name)).GetFile())
}

// Unconfined returns the lines of an own unit's text that a deployer could not have applied.
func (s *Scope) Unconfined(name unit.Name, text []byte) []unit.SyntaxError {
	set := registry.Lookup[registry.Unit](s.whole, registry.UnitKey(name)).GetSet()
	return ownership.JudgeRunning(s.whole, ownership.Member{Name: name, Set: set, Text: text})
}
