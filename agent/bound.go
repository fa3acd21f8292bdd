package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// When a unit crashes, systemd stops the units with BindsTo= on it, and never starts them again: not after
// Restart=, a rollback or a repair. Nor does it repeat a start that failed for a dependency. No step of the
// agent has stopped such units, so they are found when their dependency begins its next run, and join the
// dependents that [Agent.restartDependents] starts.

// runBegan is when a unit's present run began.
func (s Status) runBegan() time.Time { return cmp.Or(s.MainStart, s.Since) }

// noteNewRun adds the units that an earlier run of u has left stopped to its dependents, once for each run.
func (a relatives) noteNewRun(u unit.Name, m *managed) {
	began := m.state.runBegan()
	isSettled := m.known && !m.working && m.state.Active == "active"
	if _, ours := a.ledger.get(u); !ours || !isSettled || began.Equal(m.notedRun) {
		return
	}
	stranded := a.strandedBy(u, began)
	if len(stranded) > 0 {
		if err := a.ledger.addDependents(u, stranded); err != nil {
			a.Log.Warn("units that have stopped along with another unit are not started again", "unit", u, "error", err)
			return
		}
	}
	m.notedRun = began
	for _, name := range stranded {
		if other := a.units[name]; !other.working && running(other.state.Active) {
			other.known = false // the report of its stop may still be on its way
			a.dirty[name] = true
		}
	}
}

// strandedBy returns the launched services that may have stopped, or not started, because of u before a time.
func (a relatives) strandedBy(u unit.Name, before time.Time) []unit.Name {
	found := []unit.Name{u}
	for i := 0; i < len(found); i++ {
		for name, m := range a.units {
			if !m.want.launches() || m.state.File == nil {
				continue
			}
			r := a.of(name)
			if r.isJob || !slices.Contains(r.stopsWith, found[i]) || slices.Contains(found, name) {
				continue
			}
			e, _ := a.ledger.get(name)
			started := slices.MaxFunc([]time.Time{e.DoneAt, m.ran, m.state.MainStart}, time.Time.Compare)
			followsCrash := i > 0 || slices.Contains(r.boundTo, u)
			startedEarlier := !started.IsZero() && started.Before(before)
			// Only this clusterd knows whether the unit has run since it failed.
			hasFailedSince := e.Reason != "" && !e.Failed.Before(a.ledger.opened)
			neverStarted := hasFailedSince && m.ran.Before(e.Failed) && cmp.Or(m.state.Active, "inactive") == "inactive"
			if neverStarted || followsCrash && startedEarlier {
				found = append(found, name)
			}
		}
	}
	slices.Sort(found[1:])
	return found[1:]
}
