package releaser

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// mustWait says whether the release goes into the queue.
func (d *draft) mustWait() bool {
	if d.BackTo != 0 || d.Interrupt {
		return false
	}
	// The leader ends a release from a backup only as long as the set's record is as it was restored.
	cluster, _ := d.snapshot.View.Get(registry.ClusterKey)
	if epochOf(d.snapshot.View) > 1 && d.snapshot.View.Unchanged(registry.SetKey(d.Set)).Modified <= cluster.Created {
		return false
	}
	return apps.IsBusy(d.record)
}

func (p plan) waits() bool { return p.Release.GetTurn() != nil }

// propose works out the records that queue the release, or begin it. It would remove some units now.
func (p *plan) propose(d *draft, caller control.Caller, r apps.Request, removes []unit.Name) (err error) {
	if d.waits {
		return p.enqueue(d, caller, r, removes)
	}
	if d.queued != nil {
		if err := d.queued.checkShown(removes, lossesOf(p.Data, p.Routes)); err != nil {
			return err
		}
	}
	p.Proposal, err = apps.Propose(d.snapshot.View, r)
	if err == nil && d.queued == nil {
		p.noteInterruption(d)
	}
	return err
}

func (p *plan) enqueue(d *draft, caller control.Caller, r apps.Request, removes []unit.Name) (err error) {
	turn := &registry.ReleaseTurn{
		Epoch: epochOf(d.snapshot.View), Role: string(caller.ID.Role), Sets: caller.Sets, Local: caller.Local,
		AllowUnknown: d.AllowUnknown, NeedsSnapshot: d.NeedsSnapshot, LeftOut: d.LeftOut,
	}
	losses := map[uint64]string{}
	if !d.isLimitedToShown() { // the answer's notes have them
		losses = lossesOf(p.Data, p.Routes)
	}
	if d.Shown != nil {
		maps.Copy(losses, lossesOf(d.Shown.Data, d.Shown.Routes))
		shown := nameSet(d.Shown.Removes)
		removes = slices.DeleteFunc(removes, func(name unit.Name) bool { return !shown[name] })
		turn.KeepsOthers = d.Shown.KeepsOthers
	}
	turn.ShownLosses = slices.AppendSeq(agreedLosses(p.Unprotects()), maps.Keys(losses))
	slices.Sort(turn.ShownLosses)
	isKept := d.keptUnits()
	for i, u := range d.Units {
		r.Units[i].Keep = isKept(u)
		turn.KeepsOthers = turn.KeepsOthers || r.Units[i].Keep
	}
	d.forgetPassingFailures(r.Units)
	r.Release.Turn = turn
	p.Proposal, err = apps.Enqueue(d.snapshot.View, r, removes)
	if err == nil && p.waits() && d.Shown == nil { // no plan has told the caller of the queue
		ahead := apps.Latest(d.record)
		p.Notes = append(p.Notes, fmt.Sprintf("release %d waits for its turn after release %d, from %s; to interrupt that, use --interrupt",
			p.Release.Number, ahead.GetNumber(), cmp.Or(ahead.GetWho(), "someone")))
	}
	return err
}

// isLimitedToShown says that the plan which the user has confirmed is the request's condition, in
// place of its basis: the release under way keeps changing that.
func (d *draft) isLimitedToShown() bool {
	if !d.waits || d.Shown == nil || d.Basis == "" {
		return false
	}
	onlyJoins := slices.ContainsFunc(apps.All(d.record), func(r *registry.Release) bool { return r.Id == d.Basis })
	return !onlyJoins
}

// keptUnits returns the test for the units that a request only names so that they stay. The client
// may have read their texts before the release under way changed them, or took them back.
func (d *draft) keptUnits() func(api.ReleaseUnit) bool {
	content, _ := apps.Content(d.snapshot.View, apps.Latest(d.record)) // without it, only present texts count
	underWay := maps.Collect(apps.Units(content))
	return func(u api.ReleaseUnit) bool {
		known := []string{
			d.unit(u.Name).GetFile(),
			underWay[u.Name].GetWant().GetVersion().GetFile(),
			underWay[u.Name].GetBefore().GetVersion().GetFile(),
		}
		return u.Keep && !u.Start && slices.Contains(known, string(u.File))
	}
}

// forgetPassingFailures drops the wish to start a unit again if a plan has derived it from the unit's
// state. At the release's turn the state is read again: the job may have succeeded by then.
func (d *draft) forgetPassingFailures(units []apps.Wanted) {
	for i, w := range units {
		if w.Again && (d.Shown != nil || d.isDown(w.Name)) {
			units[i].Again = false
		}
	}
}

// isDown says whether a launched unit has failed, or was stopped by others.
func (d *draft) isDown(name unit.Name) bool {
	u, known := unitstatus.Of(d.snapshot).Get(name)
	return known && deploy.StartsAgain(d.file(name, u.Hash), u)
}

// keepOthers completes a request for a part of the set with the other units, as they are now. So it
// neither undoes a release that came in between, nor brings back one that has failed.
func (d *draft) keepOthers(removes []unit.Name) {
	decided := nameSet(removes)
	kept := map[unit.Name]bool{}
	services := map[string]bool{}
	var units []api.ReleaseUnit
	for _, u := range d.Units {
		if u.Keep {
			kept[u.Name] = true
			continue
		}
		decided[u.Name] = true
		services[d.serviceOf(u.Name, u.File)] = true
		units = append(units, u)
	}
	for _, name := range d.snapshot.Apps.Units(d.Set) {
		state := apps.StateOf(d.unit(name))
		if decided[name] || state == nil {
			continue
		}
		// A further replica of a requested service would stay on its old version.
		if file := unit.Hash(state.Version.File); kept[name] || !services[d.serviceOf(name, file)] {
			units = append(units, api.ReleaseUnit{Name: name, File: file, Keep: true})
		}
	}
	d.Units = units
}

// serviceOf is equal for the replicas of a service. Those of compose share their description, even as separate units.
func (d *draft) serviceOf(name unit.Name, file unit.Hash) string {
	description, _ := d.file(name, file).Runs().Last("Unit", "Description")
	if d.ComposeFile != "" && description.Text != "" {
		return description.Text
	}
	return name.Prefix() + "." + name.Type()
}

func (d *draft) unit(name unit.Name) *registry.Unit {
	return registry.Lookup[registry.Unit](d.snapshot.View, registry.UnitKey(name))
}

func (d *draft) file(name unit.Name, hash unit.Hash) deploy.File {
	text, sent := d.Files[hash]
	if !sent {
		text = d.snapshot.View.File(hash)
	}
	return deploy.NewFile(name, string(name), text)
}

// noteInterruption names the waiting releases that this one cancels, and the jobs that it waits for.
func (p *plan) noteInterruption(d *draft) {
	for _, r := range apps.Waiting(d.record) {
		p.Notes = append(p.Notes, fmt.Sprintf("this cancels the waiting release %d, from %s", r.Number, r.Who))
	}
	var running []string
	for _, job := range p.Content.GetSparedJobs() {
		for _, name := range job.Names {
			u, _ := unitstatus.Of(d.snapshot).Get(unit.Name(name))
			record := d.unit(u.Name)
			if record.GetSet() == d.Set && apps.IsStartedByRelease(record) && deploy.ActiveState(u) != "active" {
				running = append(running, string(u.Name))
			}
		}
	}
	if len(running) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("the rollback lets %s finish first; to end a running job: clusterctl rollback --set %s --interrupt",
			phrase.SomeOf(running), phrase.ShellWord(d.Set)))
	}
}

// lossesOf returns the texts of the effects that take protection from data or routes. Their keys are
// hashes, because the record of a waiting release has to be small.
func lossesOf(data []api.DataEffect, routes []api.RouteEffect) map[uint64]string {
	losses := map[uint64]string{}
	add := func(kind, subject, text string) {
		sum := fnv.New64a()
		fmt.Fprintln(sum, kind, subject)
		losses[sum.Sum64()] = text
	}
	for _, e := range data {
		if !forecast.Unprotects(e) {
			continue
		}
		for _, volume := range e.Volumes {
			add(e.Kind, volume, e.Text)
		}
		if len(e.Volumes) == 0 {
			add(e.Kind, e.Text, e.Text)
		}
	}
	for _, e := range routes {
		add(e.Kind, e.Route, e.Text)
	}
	return losses
}

func removals(changes []api.Change) (names []unit.Name) {
	for _, c := range changes {
		if c.Target == api.TargetGone {
			names = append(names, c.Name)
		}
	}
	return names
}

func nameSet(names []unit.Name) map[unit.Name]bool {
	set := make(map[unit.Name]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

func epochOf(view registry.View) uint64 {
	return registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch()
}
