package attention

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry/calls/accesscalls"
)

// OfKeys asks the cluster for the problems with its keys. A machine that has missed a rotation is
// among the known problems as an absent one, which gets the cause and the cure instead.
func OfKeys(ctx context.Context, client Subjects, known []Problem) (all []Problem) {
	list, err := query(ctx, client, accesscalls.RotationProblemsCall)
	if hidesProblems(err) {
		return []Problem{unknown("keys", err, "clusterctl status")}
	}
	for _, p := range list.Problems {
		isSameMachine := func(other Problem) bool { return other.Absent && other.Machine == p.Machine }
		if i := slices.IndexFunc(known, isSameMachine); p.Kind == accesscalls.KindMissed && i >= 0 {
			known[i].What += "; it " + p.What
			known[i].Next = p.Next
			continue
		}
		all = append(all, Problem{About: p.About, What: p.What, Next: p.Next, Subject: string(p.Kind) + " " + p.About,
			Code: CodeKeys, Undecided: p.Kind == accesscalls.KindUnderWay})
	}
	return all
}
