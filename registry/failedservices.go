package registry

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// FactFailedServices lists the per-machine services that have failed, as UNIT=RESULT with spaces between them.
const FactFailedServices = "failed-services"

// ResultRestarts is the result of a service that keeps restarting. The other results are systemd's.
const ResultRestarts = "restarts"

// FailedServices has the result of each per-machine service that has failed.
type FailedServices map[unit.Name]string

// String returns the value of [FactFailedServices].
func (f FailedServices) String() string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		words = append(words, string(name)+"="+f[name])
	}
	return strings.Join(words, " ")
}

// FailedServicesIn reads a machine's facts. It leaves out what is not a unit's name.
func FailedServicesIn(facts map[string]string) FailedServices {
	failed := FailedServices{}
	for word := range strings.FieldsSeq(facts[FactFailedServices]) {
		text, result, _ := strings.Cut(word, "=")
		if name, err := unit.ParseName(text); err == nil {
			failed[name] = result
		}
	}
	return failed
}
