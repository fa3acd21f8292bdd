package registry

// ReachedPrefix begins the keys of [Reached] records.
const ReachedPrefix = "reached/"

// AddressChecksKey has an empty [Reached] record once machines' addresses are checked. Until then,
// they are believed.
const AddressChecksKey = "reached/all"

// ReachedKey is the key of a machine's [Reached] record.
func ReachedKey(m MachineID) string { return ReachedPrefix + string(m) }
