package registry

// StrictKey is the key of the [Strict] record. The switch is no field of [Cluster], because the
// revision of that record tells when the registry was restored.
const StrictKey = "cluster/strict"

// IsStrict reports whether a cluster refuses plans that end a protection, and has the safe defaults.
// A record that can't be read counts, so that damage opens nothing.
func IsStrict(view interface {
	Get(key string) (Record, bool)
}) bool {
	_, found := view.Get(StrictKey)
	return found
}
