package registry

import (
	"slices"
)

// CurrentRevision is the revision of a secret that new versions of units get: the newest, unless
// that was taken back. It is 0 for a secret that is not set, whose record is nil.
func CurrentRevision(s *Secret) uint64 {
	if s.GetTakenBack() != "" {
		return s.GetPrevious()
	}
	return s.GetRevision()
}

// RenewedSecrets returns the secrets that have another revision in a unit's next version, sorted.
func RenewedSecrets(before, next map[string]uint64) (names []string) {
	for name, revision := range next {
		if before[name] != 0 && before[name] != revision {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
