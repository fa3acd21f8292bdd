package agent

import (
	"context"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// exitCheck is what is known about the end of a launched service that has stopped without a failure.
// systemd shows the same state whether the program has done its work or was told to stop.
type exitCheck struct {
	generation uint64
	byItself   bool // its program has exited with code 0, and nobody had asked it to
}

func (c *exitCheck) isOf(want *Desired) bool {
	return c != nil && want != nil && c.generation == want.Generation
}

// exitFinder is the part of the agent that finds the compose services which have finished.
type exitFinder struct{ *Agent }

// check asks once for each end of a service how it came about, and reports the answer.
func (a exitFinder) check(ctx context.Context, u unit.Name, m *managed) {
	if running(m.state.Active) || !m.exit.isOf(m.want) {
		m.exit = nil
	}
	if m.exit != nil || a.ExitedByItself == nil || !a.hasEndedWell(u, m) {
		return
	}
	asked := &exitCheck{generation: m.want.Generation}
	m.exit = asked
	if !composed.MayFinish(u, runFinder(a).fileOf(u)) {
		return
	}
	a.workers.Go(func() {
		// In a shutdown, a program may exit because another one has gone.
		if a.ExitedByItself(ctx, u) && !a.Stopping(ctx) {
			a.post(ctx, func() {
				asked.byItself = true
				if a.units[u] == m {
					a.publish(u, m)
				}
			})
		}
	})
}

// hasEndedWell reports whether the wanted generation was started here, and has ended without a failure.
func (a exitFinder) hasEndedWell(u unit.Name, m *managed) bool {
	isInactive := !running(m.state.Active) && m.state.Active != "failed"
	if m.working || !m.want.launches() || !isInactive {
		return false
	}
	e, _ := a.ledger.get(u)
	return e.Done == m.want.Generation && e.Reason == "" && e.Again == ""
}

// hasExited reports whether a service has finished, in this boot or before it.
func (a exitFinder) hasExited(u unit.Name, m *managed) bool {
	if m.want == nil || running(m.state.Active) {
		return false
	}
	before := a.finishedBeforeBoot[u]
	return m.exit.isOf(m.want) && m.exit.byItself || before.exited && before.isOf(*m.want)
}
