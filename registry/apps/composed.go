package apps

import "slices"

// withoutHealth says that a step's compose service only needs that of an earlier step to run.
func (s *step) withoutHealth(earlier *step) bool {
	both := s.service.Exists() && earlier.service.Exists()
	return both && !earlier.isJob && !s.service.AwaitsHealthOf(earlier.service)
}

// allowRetries lets compose services exit for a while if several change together, since one may be
// waiting for another. A service that changes alone is rolled back at its first exit.
func allowRetries(steps []*step) {
	changing := map[string]bool{}
	for _, s := range steps {
		if s.service.Exists() && !s.awaitedJob && slices.ContainsFunc(s.members, func(m member) bool { return m.Touched }) {
			changing[s.service.Name] = true
		}
	}
	if len(changing) < 2 {
		return
	}
	for _, s := range steps {
		s.retries = s.service.Retries
	}
}
