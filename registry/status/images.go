package status

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// pushedName is an image's name in normal form, in a set or in none.
type pushedName struct {
	set, name string
	pulled    bool // see IsPulledTag
}

// HasPushedOrPulled reports whether the cluster has any pushed image or pulled tag.
func (p *Snapshot) HasPushedOrPulled() bool {
	if p.pushed == nil {
		p.pushed = map[pushedName]*registry.Image{}
		for rec := range p.View.Range(registry.Prefix(registry.ImageRecordsPrefix)) {
			i, err := registry.Decode[registry.Image](rec)
			if err != nil {
				continue
			}
			if key := (pushedName{i.Set, i.Name, IsPulledTag(i)}); (i.IsPushed() || key.pulled) && i.Number >= p.pushed[key].GetNumber() {
				p.pushed[key] = i
			}
		}
	}
	return len(p.pushed) > 0
}

// Pushed returns the pushed image that a name stands for in the units of a set: the set's own, or
// else one without a set. It is nil if there is none, or if the name has a digest.
func (p *Snapshot) Pushed(set, image string) *registry.Image {
	if !p.HasPushedOrPulled() {
		return nil
	}
	ref, err := run.ParseImage(image)
	if err != nil {
		return nil
	}
	return cmp.Or(p.pushed[pushedName{set: set, name: ref.String()}], p.pushed[pushedName{name: ref.String()}])
}

// ImageSet returns the set whose pushed images a unit with this set and text gets. An instance
// without a set that has its text from its template gets the template's.
func (p *Snapshot) ImageSet(name unit.Name, set, file string) string {
	if template := p.Template(name); set == "" && (template.GetFile() == file || Behind(template, file)) {
		return template.GetSet()
	}
	return set
}

// oldImages returns those of a unit's images that were pushed or pulled with another digest than the unit has.
func (p *Snapshot) oldImages(name unit.Name, u *registry.Unit, about About) (old []string) {
	named := slices.Concat(about.pinnable, about.CommandImages)
	if len(named) == 0 || u.GetTarget() == registry.Target_GONE || !p.HasPushedOrPulled() {
		return nil
	}
	set := p.ImageSet(name, u.GetSet(), u.GetFile())
	return slices.DeleteFunc(named, func(image string) bool {
		if slices.Contains(about.CommandImages, image) && p.Pushed(set, image) == nil {
			return true
		}
		digest := p.LatestDigest(set, image, name, u)
		return digest == "" || digest == registry.Pinned(u)[image]
	})
}
