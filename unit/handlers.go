package unit

import "slices"

// Handlers are the units that n starts when it fails or succeeds, by OnFailure= and
// OnSuccess=, in the order of the file.
func (f *File) Handlers(n Name) []Dependency {
	return slices.DeleteFunc(f.Dependencies(n), func(d Dependency) bool {
		return d.Kind != "OnFailure" && d.Kind != "OnSuccess" || d.Unit == n || slices.Contains(fileless, d.Unit.Type())
	})
}
