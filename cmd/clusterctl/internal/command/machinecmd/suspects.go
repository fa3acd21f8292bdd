package machinecmd

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// suspicionWait is how long gossip may suspect a machine of a small cluster after one late probe.
	suspicionWait = 6 * time.Second
	suspicionPoll = 500 * time.Millisecond
)

// awaitSuspects gives each suspect machine time to answer, and updates its entry. A slow network
// or a busy machine causes suspicions that pass, and these must not fail a check.
func awaitSuspects(ctx context.Context, machines []api.Machine, list func(context.Context) (api.Machines, error)) {
	ctx, cancel := context.WithTimeout(ctx, suspicionWait)
	defer cancel()
	for slices.ContainsFunc(machines, isSuspectWithoutCause) && backoff.Sleep(ctx, suspicionPoll) {
		now, _ := list(ctx) // without an answer, the machines stay suspect
		for i, m := range machines {
			if isSuspectWithoutCause(m) {
				machines[i] = entryOf(m, now)
			}
		}
	}
}

func isSuspectWithoutCause(m api.Machine) bool {
	return m.State == api.StateSuspect && len(m.PathFaults) == 0
}
