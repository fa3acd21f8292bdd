package status

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// describe adds what the unit's own record says, if that record exists (has a
// key).
func (p *Snapshot) describe(name unit.Name, rec registry.Record, states []api.UnitState) api.Unit {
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
	u.Target = TargetWords[r.GetTarget()]
	u.Generation = r.GetGeneration()
	u.Set = r.GetSet()
	if mark := r.GetRelease(); mark.GetStage() == registry.ReleaseStage_STAGE_TAKEN {
		u.Release = &api.UnitRelease{ID: mark.Id, Generation: mark.Generation}
		u.Release.Syncing = registry.IsFinished(r) && r.Failure == "" && len(mark.Work.GetDatasets()) > 0
	}
	if u.Version = r.GetNumber(); u.Version == 0 { // it was written before versions had numbers
		u.Version = registry.Present(r).GetNumber()
	}
	u.Behind = u.Target != api.TargetGone && Behind(p.Template(name), r.GetFile())
	u.Who, u.Why, u.Wish, u.Revision = r.GetWho(), r.GetWhy(), p.wishOf(r), rec.Modified
	u.Rollout = RolloutOf(r, states)
	if ms := r.GetChangedUnixMs(); ms != 0 {
		u.Changed = time.UnixMilli(ms)
	}
	for i, s := range states {
		if s.Hash != "" && s.Hash != u.Hash && p.Files.alike(p.View, s.Hash, u.Hash) {
			states[i].Hash = u.Hash // it need not restart to have it
		}
	}
	about := p.Files.About(p.View, u.Hash, name)
	u.Description, u.Global, u.Overlay, u.Broken = about.description, about.Global, about.Overlay, about.broken
	u.BackedUp = about.backedUp
	for i := range states { // an assignment is marked as global for either reason
		isInStart := states[i].Active == "activating" && !strings.HasPrefix(states[i].Sub, "auto-restart")
		if about.staysRunning && isInStart && states[i].WaitingSince.IsZero() { // a job works in that state
			states[i].WaitingSince = states[i].Since
		}
		states[i].Follows = states[i].Follows && !u.Global
		states[i].Ready = about.reportsReady && states[i].Active == "active" && states[i].Hash == u.Hash
		if about.StartsFirst || u.Rollout != nil {
			states[i].StandIn = p.standIn(name, states[i].Machine)
		}
	}
	if u.Target != api.TargetInactive && u.Target != api.TargetGone {
		u.Pending = p.pending(name)
	}
	u.Activates = about.activates
	u.OldSecrets = p.OldSecrets(name, r, about.Secrets)
	u.OpenAccess = p.openAccess(r, about.access)
	u.OldImages = p.oldImages(name, r, about)
	markLostWork(&u, r.GetRelease().GetWork())
	markFinished(&u, r)
	p.markDead(&u, r, about)
	if u.Target == api.TargetGone && len(states) == 0 {
		// Its record is only a note for machines that may still come back with the unit.
		return api.Unit{Name: name, Template: u.Template}
	}
	return u
}

func (p *Snapshot) pending(name unit.Name) *api.Pending {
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
func (p *Snapshot) wishOf(r *registry.Unit) *api.Wish {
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

// An instance that was made from its template keeps that text while it runs. A start or
// restart takes the template's newest, as systemd does. One that was given a file of its
// own keeps it.

// Behind says whether a file is an earlier text of the template; without a template it
// isn't.
func Behind(template *registry.Unit, file string) bool {
	if template == nil || template.GetTarget() == registry.Target_GONE || file == "" || file == template.GetFile() {
		return false
	}
	return slices.ContainsFunc(template.GetHistory(), func(v *registry.UnitVersion) bool { return v.GetFile() == file })
}

// Template is the record of an instance's template; nil when there is none that can be read.
func (p *Snapshot) Template(name unit.Name) *registry.Unit {
	of, ok := name.Template()
	if !ok {
		return nil
	}
	t, looked := p.templates[of]
	if !looked {
		t = registry.Lookup[registry.Unit](p.View, registry.UnitKey(of)) // an unreadable template is reported under its own name
		if p.templates == nil {
			p.templates = map[unit.Name]*registry.Unit{}
		}
		p.templates[of] = t
	}
	return t
}

// Runs says whether a machine has the unit running, as far as is known.
func (p *Snapshot) Runs(name unit.Name) bool { return len(p.RunsOn(name)) > 0 }

// RunsOn are the machines that have the unit running, as far as is known. A machine that
// is temporarily missing may still run it; a unit that failed and waits for its next start
// doesn't run.
func (p *Snapshot) RunsOn(name unit.Name) map[registry.MachineID]bool {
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

// history is a unit's versions as people see them.
func history(view registry.View, u *registry.Unit) []api.UnitVersion {
	kept := registry.Versions(u)
	all := make([]api.UnitVersion, len(kept))
	for i, v := range kept {
		_, there := view.Get(registry.FileKey(unit.Hash(v.GetFile())))
		all[i] = api.UnitVersion{
			Number: v.GetNumber(), Present: i == 0 && u.GetFile() != "", Hash: unit.Hash(v.GetFile()), Lost: !there,
			Who: v.GetWho(), Why: v.GetWhy(), Images: v.GetImages(), Secrets: v.GetSecrets(), Failed: v.GetFailed(), Unsettled: v.GetUnsettled(),
			Rejected: v.GetRejected(),
		}
		if v.GetSubmittedUnixMs() != 0 {
			all[i].Since = time.UnixMilli(v.GetSubmittedUnixMs())
		}
		if i+1 < len(kept) {
			all[i].Changed = changedSince(view, kept[i+1], v)
		}
	}
	return all
}

// changedSince says in which parts a version differs from an older one. An image whose
// digest is known for only one of them doesn't count: the other version may never have
// run.
func changedSince(view registry.View, old, v *registry.UnitVersion) []string {
	var changed []string
	if old.GetFile() != v.GetFile() {
		changed = changedText(view.File(unit.Hash(old.GetFile())), view.File(unit.Hash(v.GetFile())))
	}
	for _, name := range slices.Sorted(maps.Keys(v.GetImages())) {
		if was := old.GetImages()[name]; was != "" && was != v.GetImages()[name] {
			changed = append(changed, "image "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.GetSecrets())) {
		if was := old.GetSecrets()[name]; was != 0 && was != v.GetSecrets()[name] {
			changed = append(changed, "secret "+name)
		}
	}
	return changed
}

// changedText lists what differs between two texts: the text itself, and the files
// that come with it. If a text is lost, it counts as different as a whole.
func changedText(old, text []byte) []string {
	old, had := bundle.Cut(old)
	text, has := bundle.Cut(text)
	var changed []string
	if !bytes.Equal(old, text) {
		changed = append(changed, "text")
	}
	if len(old) == 0 || len(text) == 0 {
		return changed
	}
	differs := map[string]bool{}
	for _, f := range slices.Concat(had, has) {
		hasContent := f.Hash != "" || f.IsProgram()
		isInOne := !slices.Contains(had, f) || !slices.Contains(has, f)
		differs[f.Path] = differs[f.Path] || hasContent && isInOne
	}
	for _, path := range slices.Sorted(maps.Keys(differs)) {
		if differs[path] {
			changed = append(changed, "./"+path)
		}
	}
	return changed
}
