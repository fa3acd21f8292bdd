package agent

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// unitRun is one generation of a unit with its file.
type unitRun struct {
	generation uint64
	file       unit.Hash
	exited     bool // see [registry.Observed.Exited]
}

func (r unitRun) isOf(want Desired) bool {
	return r.generation == want.Generation && r.file == want.File
}

// readPreviousBoot reads what this machine told the cluster of its units before it was rebooted:
// its ledger knows nothing of that. The engine may not have seen it yet.
func (r *reporter) readPreviousBoot(ctx context.Context) map[unit.Name]*registry.Observed {
	if !retry(ctx, func() bool { return r.read(ctx) == nil }) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	past := map[unit.Name]*registry.Observed{}
	for u, value := range r.written {
		o, err := registry.Decode[registry.Observed](registry.Record{Key: registry.ObservedKey(r.machine, u), Value: value})
		if err == nil && o.Incarnation != r.incarnation {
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
		if m := a.units[u]; m == nil || m.want == nil || registry.Origin(o.Origin).Precedes(m.want.Origin) {
			continue
		}
		a.timers.schedules.Rebooted(u, o)
		if !o.Gone && o.Active == "inactive" && o.Reason == "" && (o.Result == "" || o.Result == "success") {
			a.finishedBeforeBoot[u] = unitRun{o.Generation, unit.Hash(o.File), o.Exited}
		}
	}
}

// wantedNow is what is wanted for a unit here: a job that had its run before a reboot
// is only loaded. It returns false while the file that says whether it is a job is fetched.
func (a *Agent) wantedNow(u unit.Name, m *managed) (Desired, bool) {
	want := *m.want
	before := a.finishedBeforeBoot[u]
	if want.Target != registry.Target_LAUNCHED || !before.isOf(want) {
		return want, true
	}
	if before.exited {
		want.Target = registry.Target_LOADED
		return want, true
	}
	src, err := a.files.wanted(m)
	if err != nil { // that is reported by the steps that need the file
		return want, true
	}
	if src == nil {
		return want, false
	}
	if l, err := load(u, want, src); err == nil && l.File.IsJob() {
		want.Target = registry.Target_LOADED
	}
	return want, true
}

// noteWorked says, of a unit that is to be gone, whether its run for that generation has ended
// well: where it goes, a job isn't run again then. An earlier clusterd may have removed it from
// the machine. If its end comes with the order to be gone, the stop finds that out.
func (a *Agent) noteWorked(u unit.Name, m *managed) bool {
	switch e, _ := a.ledger.get(u); m.want.Generation {
	case a.ledger.hasWorked(u):
		m.worked = true
	case e.Begun:
		m.worked = m.worked || !e.Cut && (e.Done == e.Begun || m.resumed) && e.Reason == "" && (m.state.Active == "" || m.state.Active == "inactive")
	default:
		return false
	}
	return m.worked
}
