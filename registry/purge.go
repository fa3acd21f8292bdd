package registry

// The prefixes of the records about the end of a set. Each is followed by the set's name.
const (
	LifetimesPrefix = "lifetimes/"
	PurgesPrefix    = "purges/"
)

// LifetimeKey holds a [Lifetime].
func LifetimeKey(set string) string { return LifetimesPrefix + set }

// PurgeKey holds a [Purge].
func PurgeKey(set string) string { return PurgesPrefix + set }

// DeclaredDataPrefix is followed by a set's name.
const DeclaredDataPrefix = "owners/declared/"

// DeclaredDataKey holds a [DeclaredData].
func DeclaredDataKey(set string) string { return DeclaredDataPrefix + set }
