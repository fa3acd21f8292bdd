package ingress

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// FactUnencrypted has the IDs of the machines that a machine's proxy calls unencrypted, because
// their port for encrypted calls has never answered. It is absent while there are none.
const FactUnencrypted = "unencrypted-to"

// unencryptedMax keeps the fact short. The next machines appear when these are repaired.
const unencryptedMax = 10

// UnencryptedFact returns the value of [FactUnencrypted].
func UnencryptedFact(machines []registry.MachineID) string {
	var ids []string
	for _, m := range machines[:min(len(machines), unencryptedMax)] {
		ids = append(ids, string(m))
	}
	return strings.Join(ids, " ")
}

// UnencryptedBy reads a machine's [FactUnencrypted].
func UnencryptedBy(m *registry.Machine) (machines []registry.MachineID) {
	for id := range strings.FieldsSeq(m.GetFacts()[FactUnencrypted]) {
		machines = append(machines, registry.MachineID(id))
	}
	return machines
}
