package registry

// CurrentRevision is the revision of a secret that new versions of units get: the newest, unless
// that was taken back. It is 0 for a secret that is not set, whose record is nil.
func CurrentRevision(s *Secret) uint64 {
	if s.GetTakenBack() != "" {
		return s.GetPrevious()
	}
	return s.GetRevision()
}
