package images

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// awaitsApply is how long an image is safe after its push, unless a version has taken it before.
const awaitsApply = time.Hour

// Reference is one place where a version of a unit names an image.
type Reference struct {
	Unit    unit.Name
	Set     string
	Release uint64 // that has this version; 0: it is from the unit's record
	Ref     run.Image

	atUnixMs int64 // when the version was submitted
	// stays says that the version is the present one, the one before it, or on its way.
	stays bool
}

// referencesOf lists the images of all kept versions and releases, by repository.
func referencesOf(p *status.Snapshot) map[run.Image][]Reference {
	all := map[run.Image][]Reference{}
	note := func(m Reference, v version) {
		for written, ref := range Of(p, m.Unit, v) {
			if ref.Digest == "" { // it gets the pushed one at its next start
				ref.Digest = p.Images.Pushed(p.Images.SetFor(m.Unit, m.Set, v.GetFile()), written).GetDigest()
			}
			m.Ref = ref
			all[repositoryOf(ref)] = append(all[repositoryOf(ref)], m)
		}
	}
	for name, u := range p.UnitRecords.Stored() {
		versions := registry.Versions(u)
		before := versionBefore(versions)
		for i, v := range versions {
			isLast := i == 1 && v.Failed == "" // after a rollback, it is the way forward again
			note(Reference{Unit: name, Set: u.Set, atUnixMs: v.SubmittedUnixMs, stays: i == 0 || isLast || i == before}, v)
		}
		if registry.UnderWay(u) {
			note(Reference{Unit: name, Set: u.Set, stays: true}, u.Rollout.Before)
		}
	}
	for set := range registry.Under[string](p.View, registry.SetsPrefix) {
		record, _, _ := apps.Read(p.View, set) // one that can't be read has no releases to go back to
		staying := stayingReleases(record)
		for _, release := range apps.All(record) {
			content, _ := apps.Content(p.View, release)
			for name, units := range apps.Units(content) {
				note(Reference{Unit: name, Set: set, stays: apps.UnderWay(release)}, units.Before.GetVersion())
				m := Reference{Unit: name, Set: set, Release: release.Number, atUnixMs: release.SubmittedUnixMs}
				m.stays = slices.Contains(staying, release)
				note(m, units.Want.GetVersion())
			}
		}
	}
	for _, machine := range p.MachinesWithUnits() {
		for name, a := range assignments(p, machine) {
			owner, _ := name.StandsInFor()
			set := registry.Lookup[registry.Unit](p.View, registry.UnitKey(owner)).GetSet()
			note(Reference{Unit: name, Set: set, stays: true}, a)
		}
	}
	return all
}

func repositoryOf(ref run.Image) run.Image {
	return run.Image{Registry: ref.Registry, Repository: ref.Repository}
}

// versionBefore returns the index of the version to which a plain rollback leads; -1: there is none.
func versionBefore(newestFirst []*registry.UnitVersion) int {
	return slices.IndexFunc(newestFirst, func(v *registry.UnitVersion) bool {
		isUnwanted := slices.ContainsFunc(newestFirst, func(other *registry.UnitVersion) bool {
			return (other == newestFirst[0] || other.Rejected) && registry.SameVersion(v, other)
		})
		return v.Failed == "" && !v.Unsettled && !isUnwanted
	})
}

// stayingReleases returns those that are under way or wait, and the last two that were good.
func stayingReleases(record *registry.Set) (staying []*registry.Release) {
	const goodMax = 2
	for _, release := range record.GetReleases() {
		if release.Phase == registry.ReleasePhase_RELEASE_GOOD && len(staying) < goodMax {
			staying = append(staying, release)
		}
	}
	if latest := apps.Latest(record); apps.UnderWay(latest) {
		staying = append(staying, latest)
	}
	return append(staying, apps.Waiting(record)...)
}

// Eviction judges which images may give way on a machine that lacks space. It reads all units and releases.
type Eviction struct {
	p          *status.Snapshot
	records    []*Record
	references map[run.Image][]Reference

	machine registry.MachineID
	units   map[unit.Name]bool // that the machine has, or is a standby for
	sets    map[string]bool    // of those units
	placed  map[unit.Name]bool // on any machine
}

// EvictionOf returns the judge for a machine.
func EvictionOf(p *status.Snapshot, m registry.MachineID) *Eviction {
	r := &Eviction{p: p, machine: m, references: referencesOf(p)}
	r.records, _ = WithMachines(p.View)
	r.units = map[unit.Name]bool{}
	r.sets = map[string]bool{}
	r.placed = map[unit.Name]bool{}
	for name := range mayRun(p, m) {
		r.units[name] = true
		r.sets[registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet()] = true
	}
	for _, other := range p.MachinesWithUnits() {
		for name := range assignments(p, other) {
			r.placed[name] = true
		}
	}
	return r
}

// Decision is what may become of one image on the machine.
type Decision struct {
	MustKeep bool
	// Records are those for which the machine keeps it, and which the cluster must give up first. Without
	// any, the image is only a cached copy.
	Records []*Record
	// References are the old versions that have it. With any, it is a rollback target.
	References []Reference
}

// lastUse orders the images that the cluster keeps.
func (v Decision) lastUse() (unixMs int64) {
	for _, m := range v.References {
		unixMs = max(unixMs, m.atUnixMs)
	}
	for _, record := range v.Records {
		unixMs = max(unixMs, record.AddedUnixMs)
	}
	return unixMs
}

// Compare is negative if v is to go before other: unused images go first, and then the oldest.
func (v Decision) Compare(other Decision) int {
	byKind := cmp.Compare(min(len(v.References), 1), min(len(other.References), 1))
	return cmp.Or(byKind, cmp.Compare(v.lastUse(), other.lastUse()))
}

// Requester is who needs the space.
type Requester struct {
	Image run.Image // zero: it is no image
	Sets  []string  // of a deployer who is pushing it
}

// Decide returns the verdict on an image, which is named with its digest.
func (r *Eviction) Decide(ref run.Image, requester Requester) Decision {
	v := r.decide(ref)
	if v.MustKeep || len(v.Records) == 0 {
		return v
	}
	if own, isLimited := r.setsOf(requester); isLimited && !v.belongsTo(own) {
		return Decision{MustKeep: true}
	}
	// A further copy of an old image is worth less than a newer image.
	if copied := r.decide(requester.Image); len(copied.Records) > 0 && len(requester.Sets) == 0 && v.Compare(copied) >= 0 {
		return Decision{MustKeep: true}
	}
	return v
}

func (r *Eviction) decide(ref run.Image) (v Decision) {
	v.References = r.referencesOf(ref)
	isWanted := slices.ContainsFunc(v.References, func(m Reference) bool { return m.stays })
	for _, record := range r.records {
		_, isOrdered := record.Orders[r.machine]
		if !IsSame(record.Ref, ref) {
			continue
		}
		isNeeded := isWanted || record.awaitsUse(v.References, r.p.Now)
		if isNeeded && (isOrdered || r.lacksCopies(record)) {
			return Decision{MustKeep: true}
		}
		if isOrdered {
			v.Records = append(v.Records, record)
		}
	}
	if slices.ContainsFunc(v.References, r.isNeededHere) || r.isForStandby(ref) {
		return Decision{MustKeep: true}
	}
	return v
}

func (r *Eviction) referencesOf(ref run.Image) []Reference {
	others := func(m Reference) bool { return !IsSame(m.Ref, ref) }
	return slices.DeleteFunc(slices.Clone(r.references[repositoryOf(ref)]), others)
}

// isNeededHere says that the machine has the unit, or may get it back with a rollback of its set.
func (r *Eviction) isNeededHere(m Reference) bool {
	mayReturn := m.Set != "" && r.sets[m.Set] && !r.placed[m.Unit]
	return m.stays && (r.units[m.Unit] || mayReturn)
}

func (r *Eviction) isForStandby(ref run.Image) bool {
	for _, rec := range registry.Under[string](r.p.View, registry.StandbyImagesOf(r.machine)) {
		order, _ := registry.Decode[registry.ImageOrder](rec) // one that can't be read is not carried out
		if ordered, err := run.ParseImage(order.GetImage()); err == nil && IsSame(ordered, ref) {
			return true
		}
	}
	return false
}

// lacksCopies says that a cached copy of a pushed image may be needed to make up its image hosts.
func (r *Eviction) lacksCopies(record *Record) bool {
	return record.IsPushed() && record.Describe(r.p).Reachable() < int(record.Copies)
}

// awaitsUse says that an image was just pushed or pulled ahead, and no version has taken it since.
func (r *Record) awaitsUse(references []Reference, now time.Time) bool {
	isReplaced := r.IsPushed() && !r.Current
	isTaken := slices.ContainsFunc(references, func(m Reference) bool { return m.atUnixMs >= r.AddedUnixMs })
	wasUsed := r.UnusedUnixMs == 0 || r.UnusedUnixMs-r.AddedUnixMs > time.Second.Milliseconds()
	isNew := now.Sub(time.UnixMilli(r.AddedUnixMs)) < awaitsApply
	isLeft := len(references) == 0 && wasUsed
	return isNew && !isReplaced && !isTaken && !isLeft
}

// setsOf returns the only sets whose images give way to an asker. That holds for a deployer's push,
// and for each further copy of its image, unless another set needs the same image.
func (r *Eviction) setsOf(requester Requester) (own []string, isLimited bool) {
	if len(requester.Sets) > 0 {
		return requester.Sets, true
	}
	for _, record := range r.records {
		if IsSame(record.Ref, requester.Image) && !status.IsPulledTag(record.Image) {
			if len(record.DeployerSets) == 0 {
				return nil, false
			}
			own = append(own, record.DeployerSets...)
		}
	}
	isOthers := func(m Reference) bool { return m.stays && !slices.Contains(own, m.Set) }
	return own, len(own) > 0 && !slices.ContainsFunc(r.referencesOf(requester.Image), isOthers)
}

func (v Decision) belongsTo(own []string) bool {
	isOthers := func(set string) bool { return !slices.Contains(own, set) }
	return !slices.ContainsFunc(v.Records, func(r *Record) bool { return isOthers(r.Set) }) &&
		!slices.ContainsFunc(v.References, func(m Reference) bool { return isOthers(m.Set) })
}

// IsOldTarget says that only versions which could give way have a record's image.
func IsOldTarget(p *status.Snapshot, record *Record) bool {
	references := (&Eviction{references: referencesOf(p)}).referencesOf(record.Ref)
	return len(references) > 0 && !slices.ContainsFunc(references, func(m Reference) bool { return m.stays })
}
