package status

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// Images says which digest the name of an image stands for, after the pushes and pulls that a snapshot records.
type Images struct {
	view  registry.View
	units *UnitRecords
	// pushed caches the latest push and pull of each name. HasPushedOrPulled fills it.
	pushed map[pushedName]*registry.Image
}

// pushedName is an image's name in normal form, in a set or in none.
type pushedName struct {
	set, name string
	pulled    bool // see IsPulledTag
}

// HasPushedOrPulled reports whether the cluster has any pushed image or pulled tag.
func (im *Images) HasPushedOrPulled() bool {
	if im.pushed == nil {
		im.pushed = map[pushedName]*registry.Image{}
		for rec := range im.view.Range(registry.Prefix(registry.ImageRecordsPrefix)) {
			i, err := registry.Decode[registry.Image](rec)
			if err != nil {
				continue
			}
			if key := (pushedName{i.Set, i.Name, IsPulledTag(i)}); (i.IsPushed() || key.pulled) && i.Number >= im.pushed[key].GetNumber() {
				im.pushed[key] = i
			}
		}
	}
	return len(im.pushed) > 0
}

// Pushed returns the pushed image that a name stands for in the units of a set: the set's own, or
// else one without a set. It is nil if there is none, or if the name has a digest.
func (im *Images) Pushed(set, image string) *registry.Image {
	if !im.HasPushedOrPulled() {
		return nil
	}
	ref, err := run.ParseImage(image)
	if err != nil {
		return nil
	}
	return cmp.Or(im.pushed[pushedName{set: set, name: ref.String()}], im.pushed[pushedName{name: ref.String()}])
}

// SetFor returns the set whose pushed images a unit with this set and text gets. An instance
// without a set that has its text from its template gets the template's.
func (im *Images) SetFor(name unit.Name, set, file string) string {
	if template := im.units.Template(name); set == "" && (template.GetFile() == file || Behind(template, file)) {
		return template.GetSet()
	}
	return set
}

// Outdated returns those of a unit's images that were pushed or pulled with another digest than the unit has.
func (im *Images) Outdated(name unit.Name, u *registry.Unit, about About) (old []string) {
	named := slices.Concat(about.pinnable, about.CommandImages)
	if len(named) == 0 || u.GetTarget() == registry.Target_GONE || !im.HasPushedOrPulled() {
		return nil
	}
	set := im.SetFor(name, u.GetSet(), u.GetFile())
	return slices.DeleteFunc(named, func(image string) bool {
		if slices.Contains(about.CommandImages, image) && im.Pushed(set, image) == nil {
			return true
		}
		digest := im.LatestDigest(set, image, name, u)
		return digest == "" || digest == registry.Pinned(u)[image]
	})
}
