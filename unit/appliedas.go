package unit

import "github.com/clusterd/clusterd/unit/scope"

// AppliedAs returns the name that the unit's set was given with clusterctl apply --as; empty:
// it was not renamed. See package scope.
func (f *File) AppliedAs() string {
	v, _ := f.Last(clusterSection, scope.KeyName)
	if scope.Check(v.Text) != nil {
		return ""
	}
	return v.Text
}
