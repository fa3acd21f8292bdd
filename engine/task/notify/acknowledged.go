package notify

import (
	"cmp"
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// absences says since when acknowledged problems are known to be absent. An acknowledgement ends with
// its problem, so that it can't hide the next one of the same kind.
type absences map[monitorcalls.AcknowledgementID]time.Time

// after returns the absences after a look at the cluster.
func (was absences) after(intended monitorcalls.Acknowledgements, found []attention.Problem, now time.Time) absences {
	if len(intended.ByID) == 0 {
		return nil
	}
	present := map[monitorcalls.AcknowledgementID]bool{}
	undecided := map[string]bool{}
	silent := map[registry.MachineID]bool{} // these can't report their problems
	for _, p := range found {
		if p.Unknown {
			return nil
		}
		present[p.ID] = true
		if p.Undecided {
			undecided[p.Subject] = true
		}
		if p.Absent {
			silent[p.Machine] = true
		}
	}
	next := absences{}
	for id, a := range intended.ByID {
		if !present[id] && !undecided[a.Subject] && !silent[a.Machine] {
			next[id] = cmp.Or(was[id], now)
		}
	}
	return next
}

// endAcknowledgements deletes those whose problems are over. view is from before the look.
func (c Config) endAcknowledgements(ctx context.Context, view registry.View, seen tracker) {
	for id, since := range seen.absences {
		if seen.now.Sub(since) < clearTime {
			continue
		}
		preconditions := []registry.Precondition{c.Leader, view.Unchanged(id.Key())}
		if _, err := c.Store.Commit(ctx, preconditions, []registry.Op{{Delete: registry.Single(id.Key())}}); err != nil {
			c.Log.Warn("acknowledgement not ended", "problem", id, "error", err)
			return // the next look tries again
		}
		c.Log.Info("acknowledgement ended with its problem", "problem", id)
	}
}
