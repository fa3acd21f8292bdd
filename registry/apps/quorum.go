package apps

import (
	"slices"

	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// startMembersTogether removes the order among the members of each store. A member may not become
// healthy until a majority runs, and the member that needs a repair may be the last in the order. The
// engine still restarts them one at a time. Each step must come after those that it waits for.
func startMembersTogether(steps []*step) {
	for _, s := range steps {
		if s.quorum == "" {
			continue
		}
		isPeer := func(other *step) bool { return other.quorum == s.quorum }
		for _, other := range slices.Clone(s.after) {
			if isPeer(other) {
				s.waitFor(other.after)
			}
		}
		// A unit that came after this member still comes after the members before it.
		peers := slices.DeleteFunc(slices.Clone(s.after), func(other *step) bool { return !isPeer(other) })
		s.after = slices.DeleteFunc(s.after, isPeer)
		for _, later := range steps {
			if slices.Contains(later.after, s) {
				later.waitFor(peers)
			}
		}
	}
}

func (s *step) waitFor(earlier []*step) {
	for _, other := range earlier {
		if !slices.Contains(s.after, other) {
			s.after = append(s.after, other)
		}
	}
}

// quorumOf returns the Quorum= of a unit's text. Errors in the text have been reported before.
func quorumOf(f deploy.File) string {
	options, _ := f.Runs().Options(f.Name)
	return options.Quorum()
}
