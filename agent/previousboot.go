package agent

import (
	"context"
	"sync/atomic"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// unitRun is one generation of a unit with its file.
type unitRun struct {
	generation uint64
	file       unit.Hash
}

// readPreviousBoot reads what this machine told the cluster of its units before it was rebooted:
// its ledger knows nothing of that. The engine may not have seen it yet.
func (r *reporter) readPreviousBoot(ctx context.Context, incarnation string) map[unit.Name]*registry.Observed {
	for pause := retryFirst; r.read(ctx) != nil; pause = min(2*pause, retryMax) {
		if !wait(ctx, pause) {
			return nil
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	past := map[unit.Name]*registry.Observed{}
	for u, value := range r.written {
		o, err := registry.Decode[registry.Observed](registry.Record{Key: registry.ObservedKey(r.machine, u), Value: value})
		if err == nil && o.Incarnation != incarnation {
			past[u] = o
		}
	}
	return past
}

// restorePreviousBoot keeps from before the boot, of the units that are still assigned here, which had
// ended well and where the timers stood.
func (a *Agent) restorePreviousBoot(past map[unit.Name]*registry.Observed) {
	a.finishedBeforeBoot = map[unit.Name]unitRun{}
	for u, o := range past {
		if m := a.units[u]; m == nil || m.want == nil {
			continue
		}
		a.schedules.Rebooted(u, o)
		if !o.Gone && o.Active == "inactive" && o.Reason == "" && (o.Result == "" || o.Result == "success") {
			a.finishedBeforeBoot[u] = unitRun{o.Generation, unit.Hash(o.File)}
		}
	}
}

// wantedNow is what is wanted for a unit here: a job that had its run before a reboot
// is only loaded. It returns false while the file that says whether it is a job is fetched.
func (a *Agent) wantedNow(u unit.Name, m *managed) (Desired, bool) {
	want := *m.want
	if want.Target != registry.Target_LAUNCHED || a.finishedBeforeBoot[u] != (unitRun{want.Generation, want.File}) {
		return want, true
	}
	src, err := a.content(m)
	if err != nil { // that is reported by the steps that need the file
		return want, true
	}
	if src == nil {
		return want, false
	}
	if f, err := unit.Parse(string(u), src); err == nil && f.IsJob() {
		want.Target = registry.Target_LOADED
	}
	return want, true
}

// noteWorked records, for a unit that is to be gone, whether its run for that generation has
// ended well: where it goes, a job isn't run again then. Its end may have come with the
// order to be gone; a stop reports that. An earlier clusterd may have removed it from the machine.
func (a *Agent) noteWorked(u unit.Name, m *managed, steps []Action) {
	e, _ := a.ledger.get(u)
	gone := a.ledger.hasWorked(u)
	if e.Begun != m.want.Generation && gone != m.want.Generation {
		return
	}
	if m.worked == nil {
		m.worked = &atomic.Bool{}
	}
	worked := m.worked
	steps[len(steps)-1].Worked = worked
	if gone == m.want.Generation {
		worked.Store(true)
		return
	}
	if !e.Cut && (e.Done == e.Begun || m.resumed) && e.Reason == "" && (m.state.Active == "" || m.state.Active == "inactive") {
		worked.Store(true)
	}
	for i := range steps {
		if steps[i].Verb == Stop {
			steps[i].Ended = func() { worked.Store(true) }
			steps[i].Cuts = running(m.state.Active) && m.state.Active != "deactivating"
		}
	}
}
