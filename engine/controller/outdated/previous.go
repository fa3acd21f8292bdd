package outdated

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry/version"
)

// describePrevious marks a machine with 0.5, which would start a unit without waiting for its image's
// volume, or for the proof that a directory is empty. Beside such a machine, these hold their unit.
func describePrevious(m *state.Machine, to *placement.Machine) {
	to.CarriesLittle = version.OfMachine(m.Record) < version.Current
}
