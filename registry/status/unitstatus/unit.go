package unitstatus

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// describe adds what the unit's own record says, if that record exists (has a
// key).
func (p Units) describe(name unit.Name, rec registry.Record, states []api.UnitState) api.Unit {
	u := api.Unit{Name: name, States: states, Template: name.IsTemplate()}
	if rec.Key == "" {
		return u
	}
	u.Known = true
	r, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		u.Broken = err.Error()
		return u
	}
	u.Hash = unit.Hash(r.GetFile())
	u.Target = status.TargetWords[r.GetTarget()]
	u.Generation = r.GetGeneration()
	u.Set = r.GetSet()
	if mark := r.GetRelease(); mark.GetStage() == registry.ReleaseStage_STAGE_TAKEN {
		u.Release = &api.UnitRelease{ID: mark.Id, Generation: mark.Generation}
		u.Release.Syncing = registry.IsFinished(r) && r.Failure == "" && len(mark.Work.GetDatasets()) > 0
	}
	if u.Version = r.GetNumber(); u.Version == 0 { // it was written before versions had numbers
		u.Version = registry.Present(r).GetNumber()
	}
	u.Behind = u.Target != api.TargetGone && status.Behind(p.UnitRecords.Template(name), r.GetFile())
	u.Who, u.Why, u.Wish, u.Revision = r.GetWho(), r.GetWhy(), p.wishOf(r), rec.Modified
	u.Rollout = RolloutOf(r, states)
	if ms := r.GetChangedUnixMs(); ms != 0 {
		u.Changed = time.UnixMilli(ms)
	}
	for i, s := range states {
		if s.Hash != "" && s.Hash != u.Hash && p.Files.Alike(p.View, s.Hash, u.Hash) {
			states[i].Hash = u.Hash // it need not restart to have it
		}
	}
	about := p.Files.About(p.View, u.Hash, name)
	u.Description, u.Global, u.Overlay, u.Broken = about.Description, about.Global, about.Overlay, about.Broken
	u.BackedUp = about.BackedUp
	for i := range states { // an assignment is marked as global for either reason
		isInStart := states[i].Active == "activating" && !strings.HasPrefix(states[i].Sub, "auto-restart")
		if about.StaysRunning() && isInStart && states[i].WaitingSince.IsZero() { // a job works in that state
			states[i].WaitingSince = states[i].Since
		}
		states[i].Follows = states[i].Follows && !u.Global
		states[i].Ready = about.ReportsReady && states[i].Active == "active" && states[i].Hash == u.Hash
		if about.StartsFirst || u.Rollout != nil {
			states[i].StandIn = p.standIn(name, states[i].Machine)
		}
	}
	if u.Target != api.TargetInactive && u.Target != api.TargetGone {
		u.Pending = p.Pending(name)
	}
	u.Activates = about.Activates
	u.OldSecrets = p.Secrets.Outdated(name, r, about.Secrets)
	u.OpenAccess = p.openAccess(r, about.Access)
	u.OldImages = p.Images.Outdated(name, r, about)
	markLostWork(&u, r.GetRelease().GetWork())
	markFinished(&u, r)
	p.markDead(&u, r, about)
	if u.Target == api.TargetGone && len(states) == 0 {
		// Its record is only a note for machines that may still come back with the unit.
		return api.Unit{Name: name, Template: u.Template}
	}
	return u
}

// Pending says why a unit waits for a machine; nil if it does not wait.
func (p Units) Pending(name unit.Name) *api.Pending {
	rec, ok := p.pended[name]
	if p.pended == nil {
		rec, ok = p.View.Get(registry.PendingKey(name))
	}
	if !ok {
		return nil
	}
	r, err := registry.Decode[registry.Pending](rec)
	if err != nil {
		return &api.Pending{Text: err.Error()}
	}
	out := &api.Pending{Text: r.GetText(), Generation: r.GetGeneration(), KeepsVersion: r.GetKeepsVersion(), Blocker: r.GetBlocker()}
	for _, refusal := range r.GetRefusals() {
		entry := api.Refusal{Rule: refusal.GetRule(), Detail: refusal.GetDetail(), Others: int(refusal.GetOthers())}
		for _, m := range refusal.GetMachines() {
			entry.Machines = append(entry.Machines, registry.MachineID(m))
			entry.Names = append(entry.Names, p.CalledUniquely(registry.MachineID(m)))
		}
		out.Refusals = append(out.Refusals, entry)
	}
	return out
}

// wishOf returns a unit's wish in the API's types.
func (p Units) wishOf(r *registry.Unit) *api.Wish {
	w := r.GetWish()
	if w == nil {
		return nil
	}
	m := registry.MachineID(w.GetMachine())
	return &api.Wish{Machine: m, Hostname: p.Machine(m).Record.GetHostname(), Who: w.GetWho(), Declined: w.GetDeclined()}
}

// markLostWork fails a run whose writes may be lost, once it has ended. The record of a global job, or
// of a unit with RemainAfterExit=, has no failure of its own.
func markLostWork(u *api.Unit, work *registry.JobWork) {
	runs := func(s api.UnitState) bool { return s.Active == "activating" }
	if work.GetGeneration() == u.Generation && !slices.ContainsFunc(u.States, runs) {
		u.Failure = work.GetLost()
	}
}

// markFinished shows a finished job as people think of it: it was launched and did its
// work, although its machine now only has it loaded. Its failure stays with it on other
// machines, too.
func markFinished(u *api.Unit, r *registry.Unit) {
	if !registry.IsFinished(r) {
		return
	}
	u.Finished, u.Failure, u.Pending = true, r.Failure, nil // where it waits to be loaded doesn't matter
	for i := range u.States {
		s := &u.States[i]
		if s.Assigned != api.TargetLoaded {
			continue
		}
		s.Assigned = api.TargetLaunched
		if s.Reported && s.Reason == "" && s.Done >= r.Generation {
			s.Reason = r.Failure
			s.ReasonKind = registry.FailureReason(r.Failure).Kind
		}
	}
}

// RolloutOf describes a unit's rollout, given its states on its machines.
func RolloutOf(u *registry.Unit, states []api.UnitState) *api.Rollout {
	r := u.GetRollout()
	under := registry.UnderWay(u)
	if !under && (r.GetFailed() == "" || u.GetGeneration() != r.GetGeneration()+1) {
		return nil // a change ended it
	}
	out := &api.Rollout{Generation: r.Generation}
	if !under { // otherwise the rollback has not begun yet
		out.Failed, out.Number = r.Failed, r.Number
		out.Repaired = r.Repaired
		if f := r.Failure; f != nil {
			out.Failure = api.RolloutFailure{Unit: unit.Name(f.Unit), Hostname: f.Hostname, Cause: f.Cause, Unplaceable: f.Unplaceable, StandIn: f.StandIn}
		}
	}
	for _, s := range states {
		if under && s.Assigned == api.TargetLaunched && s.Generation < r.Generation {
			out.Waiting++
		}
	}
	return out
}

// Runs says whether a machine has the unit running, as far as is known.
func (p Units) Runs(name unit.Name) bool { return len(p.RunsOn(name)) > 0 }

// RunsOn are the machines that have the unit running, as far as is known. A machine that
// is temporarily missing may still run it; a unit that failed and waits for its next start
// doesn't run.
func (p Units) RunsOn(name unit.Name) map[registry.MachineID]bool {
	on := map[registry.MachineID]bool{}
	for _, m := range p.MachinesWithUnits() {
		o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(m, name))
		if o == nil {
			continue
		}
		now := p.Machine(m).Incarnation
		if o.GetGone() || now != "" && now != o.GetIncarnation() || o.GetSub() == "auto-restart" {
			continue
		}
		if active := o.GetActive(); active != "" && active != "inactive" && active != "failed" {
			on[m] = true
		}
	}
	return on
}

// openAccess returns what is known to be open in a unit that runs a text from before it was closed by default.
func (p Units) openAccess(u *registry.Unit, access exposure.Access) []api.OpenAccess {
	isPlaced := u.GetTarget() == registry.Target_LAUNCHED || u.GetTarget() == registry.Target_LOADED
	if !isPlaced || !access.MayBeOpen() || registry.IsClosed(u, u.File) {
		return nil
	}
	site := p.Site()
	site.Unexamined = false
	return access.Open(site)
}
