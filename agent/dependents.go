package agent

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// addDependents records, before a unit is stopped to get a new text, which others
// stop with it. Those of an earlier stop whose start never came stay in the list.
func (l *ledger) addDependents(u unit.Name, units []unit.Name) error {
	e, _ := l.get(u)
	e.Unit = u
	kept := slices.DeleteFunc(slices.Clone(e.Dependents), func(d dependent) bool { return slices.Contains(units, d.Unit) })
	for _, name := range units {
		if other, ours := l.get(name); ours {
			kept = append(kept, dependent{Unit: name, Begun: other.Begun, At: time.Now()})
		}
	}
	if len(kept) == 0 && len(e.Dependents) == 0 {
		return nil
	}
	e.Dependents = kept
	return l.put(e)
}

// dependents are the units that stopped with u and were not started again yet.
func (l *ledger) dependents(u unit.Name) []unit.Name {
	e, _ := l.get(u)
	var names []unit.Name
	for _, d := range e.Dependents {
		names = append(names, d.Unit)
	}
	return names
}

// updateDependents records the state of units that stopped along with another one. What
// Watch reports about them may come later than the end of that one's steps.
func (a *Agent) updateDependents(units []unit.Name, states map[unit.Name]State) {
	for _, name := range units {
		if m := a.units[name]; m != nil && !m.working {
			m.set(states[name])
		}
	}
}

// restartDependents starts again what stopped along with one of the dirty units,
// as a restart by systemd itself would, once that unit runs.
func (a *Agent) restartDependents() {
	if a.frozen != "" {
		return
	}
	maps.Copy(a.dirty, a.restartPending)
	for _, u := range slices.Sorted(maps.Keys(a.dirty)) { // in order: what is marked below is looked at in a later round
		m := a.units[u]
		if m != nil {
			relatives{a}.noteNewRun(u, m)
		}
		e, _ := a.ledger.get(u)
		if len(e.Dependents) == 0 || m == nil || m.working || !m.known || !m.started(e) {
			delete(a.restartPending, u)
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(e.Dependents), func(l dependent) bool { return a.markForRestart(u, l) })
		if delete(a.restartPending, u); len(rest) > 0 {
			a.restartPending[u] = true
		}
		if len(rest) == len(e.Dependents) {
			continue
		}
		e.Dependents = rest
		if err := a.ledger.put(e); err != nil {
			a.Log.Warn("list of units stopped along with another unit not cleared", "unit", u, "error", err)
		}
	}
}

// started says that a unit is to run and its start is done. One that failed is
// waited for: it may be given a text that works, or come up by itself.
func (m *managed) started(e entry) bool {
	if m.want == nil || Fresh(*m.want, Observed{File: m.hash, Done: e.Done, Outlived: e.Outlived}) {
		return false
	}
	if !m.want.launches() { // another unit may have started it
		return m.want.Target == registry.Target_LOADED && m.state.Active == "active"
	}
	ended := m.state.Active == "" || m.state.Active == "inactive"
	return m.state.Active == "active" || ended && e.Reason == ""
}

// markForRestart marks a unit that stopped along with u for a start if nothing else
// happened to it since: it is still to run, and neither the agent nor anybody
// else has started it, whatever became of it then. It returns false for one
// that is busy, for which that is not known yet.
func (a *Agent) markForRestart(u unit.Name, l dependent) bool {
	m := a.units[l.Unit]
	e, ours := a.ledger.get(l.Unit)
	switch {
	case m == nil || !ours || m.want == nil || m.want.Target != registry.Target_LAUNCHED || e.Begun != l.Begun:
		return true
	case m.working || !m.known:
		return false
	case running(m.state.Active) && m.state.Active != "deactivating", m.ran.After(l.At), m.state.MainStart.After(l.At):
		return true
	}
	e.Again = "it was stopped along with " + string(u)
	if err := a.ledger.put(e); err != nil {
		a.Log.Warn("unit not started again", "unit", l.Unit, "error", err)
		return false
	}
	a.dirty[l.Unit] = true
	return true
}

// noteStatus takes note of a unit that begins to run: others may wait for it, and it
// need not be started again itself.
func (a *Agent) noteStatus(u unit.Name, m *managed, s Status) {
	if s.up() && !running(m.state.Active) {
		m.ran = s.Since // not now: the report may be from before it was stopped
	}
	if s.Active != "active" {
		return
	}
	e, _ := a.ledger.get(u)
	isNewRun := !m.working && !s.runBegan().Equal(m.notedRun)
	if len(e.Dependents) > 0 || isNewRun && len(relatives{a}.strandedBy(u, s.runBegan())) > 0 {
		a.dirty[u] = true
	}
}
