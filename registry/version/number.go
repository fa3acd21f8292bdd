package version

import (
	"fmt"
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Number is a release: 6 is 0.6. It rises by one with each release. Zero stands for the releases
// before 0.5, which report no number.
type Number uint32

const (
	// Current is the number of this program.
	Current Number = api.ReleaseNumber
	// Previous is the oldest release that may run beside this program.
	Previous = Current - 1
)

func (n Number) String() string {
	if n == 0 {
		return "0.4 or earlier"
	}
	return fmt.Sprintf("0.%d", uint32(n))
}

// factRelease has the machine's number. It is a fact, because each release writes all facts anew,
// whereas it keeps a field that it doesn't know. So a downgrade can't leave a stale number.
const factRelease = "release"

// OfMachine returns the number of the clusterd that has written a machine's record.
func OfMachine(m *registry.Machine) Number {
	n, _ := strconv.ParseUint(m.GetFacts()[factRelease], 10, 32) // a missing fact gives 0
	return Number(n)
}

// constantFacts have the value "yes" on every machine. The manual lists them, so units select by them.
var constantFacts = []string{
	registry.FactSubPaths, registry.FactRouteOptions, registry.FactRouteConfirm, registry.FactOneOffs,
}

// MarkMachine writes the number into a record that has its other facts, and returns the record.
func (n Number) MarkMachine(m *registry.Machine) *registry.Machine {
	if m.Facts == nil {
		m.Facts = map[string]string{}
	}
	m.Facts[factRelease] = strconv.Itoa(int(n))
	for _, key := range constantFacts {
		m.Facts[key] = "yes"
	}
	if m.Facts[registry.FactPool] != "" {
		m.Facts[registry.FactLimits] = "yes"
	}
	return m
}

// Candidate returns the record with which an engine of this number stands for election.
func (n Number) Candidate(machine registry.MachineID, incarnation string) *registry.Leader {
	return &registry.Leader{Machine: string(machine), Incarnation: incarnation, Release: uint32(n)}
}
