package images

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// version is a unit's record, one of its versions, or an assignment.
type version interface {
	GetFile() string
	GetImages() map[string]string
}

// Of yields the images of a unit's version, as its file names them and with their digests as far as
// those are known.
func Of(p *status.Snapshot, name unit.Name, v version) iter.Seq2[string, run.Image] {
	return func(yield func(string, run.Image) bool) {
		if v.GetFile() == "" {
			return
		}
		about := p.Files.About(p.View, unit.Hash(v.GetFile()), name)
		named := about.Images
		for _, written := range about.CommandImages {
			if v.GetImages()[written] != "" && !slices.Contains(named, written) {
				named = append(slices.Clip(named), written)
			}
		}
		for _, written := range named {
			ref, err := run.ParseImage(written)
			if ref.Digest == "" {
				ref.Digest = v.GetImages()[written]
			}
			if err == nil && !yield(written, ref) {
				return
			}
		}
	}
}

// Users returns for the ID of each pushed image that must stay the units whose kept versions have
// it. The list is empty if only a kept release has it, and for a pulled tag that its set still names.
func Users(p *status.Snapshot, all []*Record) map[string][]unit.Name {
	users, byDigest := map[string][]unit.Name{}, map[string][]*Record{}
	tags := map[[2]string]string{} // IDs, by set and name
	for _, r := range all {
		if r.IsPushed() {
			byDigest[r.Digest] = append(byDigest[r.Digest], r)
		} else if status.IsPulledTag(r.Image) {
			tags[[2]string{r.Set, r.Name}] = r.ID
		}
	}
	if len(byDigest)+len(tags) == 0 {
		return users
	}
	note := func(name unit.Name, set string, v version, use func(*Record)) {
		for written, ref := range Of(p, name, v) {
			tag := run.Image{Registry: ref.Registry, Repository: ref.Repository, Tag: ref.Tag}
			if id, pulled := tags[[2]string{set, tag.String()}]; pulled {
				users[id] = nil
			}
			if ref.Digest == "" { // it gets the pushed one at its next start
				ref.Digest = p.Images.Pushed(p.Images.SetFor(name, set, v.GetFile()), written).GetDigest()
			}
			same := slices.DeleteFunc(slices.Clone(byDigest[ref.Digest]), func(r *Record) bool { return !SameRepository(r.Ref, ref) })
			for _, r := range preferOwn(same, set, func(r *Record) string { return r.Set }) {
				use(r)
			}
		}
	}
	for name, u := range p.UnitRecords.Stored() {
		use := func(r *Record) { users[r.ID] = slices.Compact(append(users[r.ID], name)) }
		for _, v := range registry.Versions(u) {
			note(name, u.Set, v, use)
		}
	}
	for set := range registry.Under[string](p.View, registry.SetsPrefix) {
		record, _, _ := apps.Read(p.View, set) // one that can't be read has no releases to go back to
		for _, release := range apps.All(record) {
			content, _ := apps.Content(p.View, release)
			for name, units := range apps.Units(content) {
				for _, state := range []*registry.UnitState{units.Want, units.Before} {
					note(name, set, state.GetVersion(), func(r *Record) { users[r.ID] = append(users[r.ID], nil...) })
				}
			}
		}
	}
	return users
}

// preferOwn returns those of some equal images that the units of a set can name, or else all.
func preferOwn[T any](all []T, set string, setOf func(T) string) []T {
	if own := slices.DeleteFunc(slices.Clone(all), func(i T) bool { return setOf(i) != "" && setOf(i) != set }); len(own) > 0 {
		return own
	}
	return all
}

// assignments yields the units that a machine is to have.
func assignments(p *status.Snapshot, m registry.MachineID) iter.Seq2[unit.Name, *registry.Assignment] {
	return func(yield func(unit.Name, *registry.Assignment) bool) {
		for name, rec := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
			if a, err := registry.Decode[registry.Assignment](rec); err == nil && a.Target != registry.Target_GONE && !yield(name, a) {
				return
			}
		}
	}
}

// mayRun yields the units that a machine is to have, and those for whose volumes it is a standby.
func mayRun(p *status.Snapshot, m registry.MachineID) iter.Seq2[unit.Name, version] {
	return func(yield func(unit.Name, version) bool) {
		for name, a := range assignments(p, m) {
			if !yield(name, a) {
				return
			}
		}
		for _, rec := range registry.Under[string](p.View, registry.ReplicaOrdersOf(m)) {
			d, _ := registry.Decode[registry.Dataset](rec) // one that can't be read has no standbys
			if !slices.Contains(d.GetStandbys(), string(m)) {
				continue
			}
			for _, name := range d.ImageUsers {
				if !yield(unit.Name(name), registry.Lookup[registry.Unit](p.View, registry.UnitKey(unit.Name(name)))) {
					return
				}
			}
		}
	}
}

// Need is why a machine may have an image.
type Need int

// The needs. Those for a pushed image are higher.
const (
	NoNeed Need = iota
	NeedsPulled
	NeedsPushed
)

// NeedOf says whether a machine has a unit with an image, or an order for it.
func NeedOf(p *status.Snapshot, m registry.MachineID, ref run.Image) Need {
	all := Records(p.View)
	// What one set pushes must not change how the others get an image that has the same digest.
	needOf := func(set string) Need {
		if slices.ContainsFunc(all, func(r *Record) bool {
			return r.IsPushed() && ref.Digest != "" && IsSame(r.Ref, ref) && (r.Set == "" || r.Set == set)
		}) {
			return NeedsPushed
		}
		return NeedsPulled
	}
	need, unpinned := NoNeed, false
	for _, r := range all {
		if _, ordered := p.View.Get(registry.ImageOrdersOf(m) + r.ID); ordered && IsSame(r.Ref, ref) && (ref.Digest != "" || r.Digest == "") {
			need = max(need, needOf(r.Set))
		}
	}
	for name, a := range mayRun(p, m) {
		for written, own := range Of(p, name, a) {
			owner, _ := name.StandsInFor()
			switch set := p.Images.SetFor(owner, registry.Lookup[registry.Unit](p.View, registry.UnitKey(owner)).GetSet(), a.GetFile()); {
			case !IsSame(own, ref):
			case own.Digest != "" && ref.Digest != "", p.Images.Pushed(set, written) == nil:
				need = max(need, needOf(set))
			case ref.Digest == "":
				unpinned = true
			}
		}
	}
	if need == NoNeed && unpinned { // it must not get an image of that name from an image registry
		return NeedsPushed
	}
	return need
}

// MachinesWith returns the machines whose units have an image of ref's repository.
func MachinesWith(p *status.Snapshot, ref run.Image) (machines []registry.MachineID) {
	mentions := mentions(p.View, ref)
	for _, m := range p.MachinesWithUnits() {
		for name, a := range assignments(p, m) {
			if !mentions(a.File) {
				continue
			}
			for _, own := range Of(p, name, a) {
				if SameRepository(own, ref) {
					machines = append(machines, m)
				}
			}
		}
	}
	return slices.Compact(machines)
}
