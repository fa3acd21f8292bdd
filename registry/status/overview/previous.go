package overview

import (
	"slices"

	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// addProblems keeps the first problems by their rank, for the page of clusterctl 0.5. An acknowledged one
// that is left out is not counted.
func (o *Overview) addProblems(more []attention.Problem, intended monitorcalls.Acknowledgements) {
	for _, p := range more {
		p = p.Marked(intended)
		at := slices.IndexFunc(o.Problems, func(kept attention.Problem) bool { return p.Rank() < kept.Rank() })
		if at < 0 {
			at = len(o.Problems)
		}
		o.Problems = slices.Insert(o.Problems, at, p)
		if len(o.Problems) <= ProblemsMax || o.Problems[ProblemsMax].Acknowledged == nil {
			o.ProblemCount++
		}
		o.Problems = o.Problems[:min(len(o.Problems), ProblemsMax)]
	}
}
