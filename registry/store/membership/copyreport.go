package membership

import (
	"github.com/clusterd/clusterd/registry"
)

// KeepsCopy reports whether an ordinary machine had a complete copy of the registry when it last
// reported, so that clusterd recover works there.
func KeepsCopy(view registry.View, m registry.MachineID) bool {
	learner := registry.Lookup[registry.Learner](view, registry.LearnerKey)
	if learner.GetMachine() != string(m) || learner.GetEtcdId() == 0 {
		return false
	}
	return registry.Lookup[registry.Machine](view, registry.MachineKey(m)).GetLearner().GetSynced() == learner.EtcdId
}
