package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
	"google.golang.org/protobuf/proto"
)

// backTo is the version that a change brings back; nil when it brings none back. The
// change then has that version's text. One that the unit has already is not a change.
func (c *changeSet) backTo(view registry.View, change *api.Change, old *registry.Unit) (*registry.UnitVersion, error) {
	if change.Version == 0 {
		return nil, nil
	}
	kept := registry.Versions(old)
	i := slices.IndexFunc(kept, func(v *registry.UnitVersion) bool { return v.GetNumber() == change.Version })
	if i < 0 {
		return nil, api.NotFound("%s: it has no version %d%s", change.Name, change.Version, keptNumbers(kept))
	}
	change.File, change.Replace = unit.Hash(kept[i].GetFile()), true
	if i == 0 {
		return nil, nil
	}
	if _, there := view.Get(registry.FileKey(change.File)); !there {
		return nil, api.Conflict("%s: the text of version %d is no longer in the cluster store; submit it from your own copy", change.Name, change.Version)
	}
	back := c.withKept(view, change.Name, kept[i], old)
	change.File = unit.Hash(back.GetFile())
	return back, nil
}

func keptNumbers(kept []*registry.UnitVersion) string {
	if len(kept) == 0 {
		return ""
	}
	first, last := kept[len(kept)-1].GetNumber(), kept[0].GetNumber()
	if first == last {
		return fmt.Sprintf("; it has only version %d", last)
	}
	return fmt.Sprintf("; those from %d to %d are kept", first, last)
}

// newVersion makes the file of next a new version. next is old with the requested change
// applied. If back is not nil, that version is brought back. images are the new digests;
// nil leaves them unchanged. alike says that both texts mean the same to machines.
func (c *changeSet) newVersion(next, old *registry.Unit, alike bool, back *registry.UnitVersion, images map[string]string, who string, now time.Time) {
	v := &registry.UnitVersion{File: next.File, Secrets: next.Secrets, AllowUnknown: next.AllowUnknown, VerifiedBy: next.VerifiedBy, NeedsSystemd: next.NeedsSystemd}
	why := c.Why
	if alike { // only the values of its secrets are new, or what it asks of the engine
		v.Images = old.Images
	}
	if images != nil {
		v.Images = images
	}
	if back != nil {
		v = proto.CloneOf(back)
		v.AllowUnknown = v.AllowUnknown || c.AllowUnknown
		why = strings.TrimSuffix(fmt.Sprintf("back to version %d: %s", back.GetNumber(), c.Why), ": ")
	}
	v.SubmittedUnixMs, v.Who, v.Why = now.UnixMilli(), who, why
	before := proto.CloneOf(old)
	registry.AddVersion(before, v)
	for _, left := range before.History[1:] {
		if back != nil && left.Number > back.Number {
			left.Rejected = true
		}
	}
	next.File, next.Number, next.History, next.Images, next.Secrets = before.File, before.Number, before.History, before.Images, before.Secrets
	next.AllowUnknown, next.VerifiedBy, next.NeedsSystemd = before.AllowUnknown, before.VerifiedBy, before.NeedsSystemd
	next.Why = why
	restarts := next.File == old.File || alike && !registry.SameExtras(next, old)
	if (back != nil || images != nil) && restarts && next.Target == registry.Target_LAUNCHED {
		next.RestartGeneration = next.Generation // machines only notice a change of the text
	}
}

// endsRun reports whether a change stops a running job: a stop, a restart or a removal does.
func endsRun(change api.Change) bool {
	if change.Restart {
		return len(change.Images) == 0 // otherwise it is auto-update's way to get a rebuilt image
	}
	onlyLoadsNewText := change.Target == api.TargetLoaded && change.Replace
	return change.Target != "" && change.Target != api.TargetLaunched && !onlyLoadsNewText
}

// asksForNoRun reports whether a change leaves a finished job finished: a user who
// submits a new text only wants it stored. Applying it with its directory runs the job,
// unless the new text means the same to machines as the old one.
func asksForNoRun(change api.Change, alike bool) bool {
	return change.Target == "" && !endsRun(change) && (change.Set == "" || alike)
}

// takesNewest reports whether a change without a file makes an instance take its template's
// newest text. A change that starts the instance does, unless the instance is running or
// was rolled back from that text.
func takesNewest(p *status.Snapshot, change api.Change, old *registry.Unit) bool {
	template := p.UnitRecords.Template(change.Name)
	if change.File != "" || !status.Behind(template, old.GetFile()) {
		return false
	}
	inVain := func(v *registry.UnitVersion) bool { return v.GetFile() == template.GetFile() && v.GetFailed() != "" }
	if slices.ContainsFunc(old.GetHistory(), inVain) {
		return false
	}
	switch {
	case change.Restart:
		return true
	case change.Target == api.TargetLaunched:
		return old.GetTarget() != registry.Target_LAUNCHED || !unitstatus.Of(p).Runs(change.Name)
	case change.Target == api.TargetLoaded:
		return old.GetTarget() == registry.Target_INACTIVE
	}
	return false
}

// newImages are the digests of a unit's images after a change that brings some; nil when
// it brings none, or none that is new.
func newImages(change api.Change, old *registry.Unit) (map[string]string, error) {
	images := maps.Clone(registry.Present(old).GetImages())
	for name, digest := range change.Images {
		if digest == "" {
			delete(images, name)
			continue
		}
		if err := run.CheckDigest(digest); err != nil {
			return nil, api.BadRequest("%s: image %s: %v", change.Name, name, err)
		}
		if images == nil {
			images = map[string]string{}
		}
		images[name] = digest
	}
	if maps.Equal(images, registry.Present(old).GetImages()) {
		return nil, nil
	}
	if calls.ImagesSize(images) > api.UnitImagesSizeMax {
		return nil, api.BadRequest("%s: the names and digests of its images would have more than %d KiB; give only those of its file", change.Name, api.UnitImagesSizeMax>>10)
	}
	return images, nil
}

// rollout says how a unit's change from old to next gets to its machines; nil means all
// at once. A running unit that gets a new version may be rolled back, and instances that
// change together change one after the other. So do those that may have to move. alike says
// that both texts mean the same to machines.
func (c *changeSet) rollout(p *status.Snapshot, change api.Change, old, next *registry.Unit, alike bool) *registry.Rollout {
	r := registry.NewRollout(old, next, func() bool {
		if !change.Restart && c.awaitsRollback(p.View, change.Name, old) {
			return true
		}
		if change.Restart && p.Files.About(p.View, unit.Hash(next.File), change.Name).InQuorum {
			return true
		}
		return !alike || !registry.SameExtras(old, next) || c.mayMove(p.View, change.Name, old, next) ||
			change.Restart && (c.restartsSeveral(p.View, change.Name, next) || p.Files.About(p.View, unit.Hash(next.File), change.Name).StartsFirst)
	})
	if r != nil {
		r.OnTrial = c.onTrial(p, change, old, next, r.Before)
	}
	return r
}

// awaitsRollback says that a copy of a unit still has a version that was taken back. Any change restarts that copy.
func (c *changeSet) awaitsRollback(view registry.View, name unit.Name, u *registry.Unit) bool {
	if u.Rollout.GetFailed() == "" {
		return false
	}
	oldest := c.traceOf(view, name).oldest
	return oldest != 0 && oldest <= u.Rollout.Generation
}

// traceOf looks for all changed units at its first call.
func (c *changeSet) traceOf(view registry.View, name unit.Name) trace {
	if c.traced == nil {
		names := map[unit.Name]bool{}
		for _, change := range c.Changes {
			names[change.Name] = true
		}
		c.traced = traces(view, names)
	}
	return c.traced[name]
}

// restartsSeveral says that a restart is one of several that belong together:
// instances of one template, or the copies of a global unit or an overlay network.
func (c *changeSet) restartsSeveral(view registry.View, name unit.Name, next *registry.Unit) bool {
	if template, ok := name.Template(); ok {
		if c.restarts == nil {
			c.restarts = map[unit.Name]int{}
			for _, other := range c.Changes {
				if of, ok := other.Name.Template(); ok && other.Restart {
					c.restarts[of]++
				}
			}
		}
		return c.restarts[template] > 1
	}
	return c.options(view, name, next).Global || c.isOverlay(view, name, next)
}

// isOverlay says whether a unit's file is an overlay network's.
func (c *changeSet) isOverlay(view registry.View, name unit.Name, u *registry.Unit) bool {
	if _, named := name.Network(); !named {
		return false
	}
	f, err := unit.Parse(string(name), c.text(view, unit.Hash(u.GetFile())))
	return err == nil && f.IsOverlay(name)
}

// mayMove says that a unit's new text asks for other machines than the old one.
func (c *changeSet) mayMove(view registry.View, name unit.Name, old, next *registry.Unit) bool {
	if old.File == next.File {
		return false
	}
	return container.MayMove(name, c.text(view, unit.Hash(old.File)), c.text(view, unit.Hash(next.File)))
}

// options are those of a unit's file; none if it can't be read.
func (c *changeSet) options(view registry.View, name unit.Name, u *registry.Unit) unit.Options {
	f, err := unit.Parse(string(name), c.text(view, unit.Hash(u.GetFile())))
	if err != nil {
		return unit.Options{}
	}
	options, _ := f.Options(name)
	return options
}

// trace is what machines have of a unit whose own record is lost. When that
// record is written again it must not stop what runs. It must not count its
// changes from one again either: machines would take them for changes that they
// carried out long ago.
type trace struct {
	target     registry.Target // the highest that any machine has for it
	generation uint64          // the highest that any machine was told
	oldest     uint64          // the lowest generation that a machine is told to have; 0: none is
	unwell     bool            // an assigned copy does not serve, has crashed, or is still watched
}

// works says that the unit runs, and that all its copies are well.
func (t trace) works() bool {
	return t.target == registry.Target_LAUNCHED && t.oldest != 0 && !t.unwell
}

func isWell(a *registry.Assignment, o *registry.Observed) bool {
	isHealthy := o.GetGeneration() >= a.Generation && o.State() == registry.InstanceHealthy
	return isHealthy && o.Restarts == 0 && !o.Watch.Withholds()
}

// traces finds what machines have of these units.
func traces(view registry.View, names map[unit.Name]bool) map[unit.Name]trace {
	// Past a few, going through everything once is cheaper than looking for each.
	const few = 10
	found := map[unit.Name]trace{}
	if len(names) == 0 {
		return found
	}
	if len(names) <= few {
		for _, m := range status.New(view, nil, status.Health{}, time.Time{}).MachinesWithUnits() {
			for name := range names {
				found[name] = found[name].with(view, m, name)
			}
		}
		return found
	}
	for _, prefix := range []string{registry.AssignmentsPrefix, registry.ObservedPrefix} {
		for rec := range view.Range(registry.Prefix(prefix)) {
			m, name, ok := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, prefix))
			if ok && names[name] {
				found[name] = found[name].with(view, m, name)
			}
		}
	}
	return found
}

// with returns t with one more machine's state added.
func (t trace) with(view registry.View, m registry.MachineID, name unit.Name) trace {
	if a := registry.Lookup[registry.Assignment](view, registry.AssignmentKey(m, name)); a != nil {
		t.generation = max(t.generation, a.GetGeneration())
		if a.GetTarget() != registry.Target_GONE {
			t.target = max(t.target, a.GetTarget())
			t.unwell = t.unwell || !isWell(a, registry.Lookup[registry.Observed](view, registry.ObservedKey(m, name)))
			if t.oldest == 0 || a.Generation < t.oldest {
				t.oldest = a.Generation
			}
		}
		return t
	}
	o := registry.Lookup[registry.Observed](view, registry.ObservedKey(m, name))
	if o == nil || o.GetGone() || !livesAs(view, m, o.GetIncarnation()) {
		return t
	}
	t.generation = max(t.generation, o.GetGeneration())
	switch o.GetActive() {
	case "active", "activating", "reloading":
		t.target = registry.Target_LAUNCHED
	case "":
	default:
		t.target = max(t.target, registry.Target_LOADED)
	}
	return t
}

// livesAs says whether a machine is alive in this incarnation.
func livesAs(view registry.View, m registry.MachineID, incarnation string) bool {
	alive := registry.Lookup[registry.Alive](view, registry.AliveKey(m))
	return alive != nil && alive.Incarnation == incarnation
}
