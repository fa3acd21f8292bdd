package unit

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/app/scope"
)

// AppliedAs returns the name that the unit's set was given with clusterctl apply --as; empty:
// it was not renamed. See package scope.
func (f *File) AppliedAs() string {
	v, _ := f.Last(clusterSection, scope.KeyName)
	if scope.Check(v.Text) != nil {
		return ""
	}
	return v.Text
}

// CallsRuntime says whether a command of the service is nsrun, docker or podman.
func (f *File) CallsRuntime() bool {
	return slices.ContainsFunc(f.assignments, func(a assignment) bool {
		if a.section != "Service" || !strings.HasPrefix(a.key, "Exec") {
			return false
		}
		program, _ := containerVerb(a.Text)
		return program != ""
	})
}
