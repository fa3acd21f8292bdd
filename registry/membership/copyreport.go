package membership

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
)

// CopyReport is a machine's report of its copy of the registry. It is nil if the machine's clusterd
// can't keep one, although a report from before a downgrade stays in the record.
func CopyReport(m *registry.Machine) *registry.LearnerReport {
	if !feature.Recovery.On(m) {
		return nil
	}
	return m.GetLearner()
}

// KeepsCopy reports whether an ordinary machine had a complete copy of the registry when it last
// reported, so that clusterd recover works there.
func KeepsCopy(view registry.View, m registry.MachineID) bool {
	learner := registry.Lookup[registry.Learner](view, registry.LearnerKey)
	if learner.GetMachine() != string(m) || learner.GetEtcdId() == 0 {
		return false
	}
	return CopyReport(registry.Lookup[registry.Machine](view, registry.MachineKey(m))).GetSynced() == learner.EtcdId
}
