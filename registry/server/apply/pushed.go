package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// namedImages are the images of a text.
type namedImages struct {
	pinnable []string // a version can pin their digests
	others   []string // in command lines, or with Pull=never
	newest   bool     // Pull=always
	pulls    bool     // a machine that lacks one of the others asks an image registry
}

// imagesIn reads a text once for all units in which it means the same.
func (c *changeSet) imagesIn(view registry.View, name unit.Name, file unit.Hash) namedImages {
	named, known := c.images[file]
	if known {
		return named
	}
	text := c.text(view, file)
	if loaded, err := container.Load(name, text); err == nil { // otherwise the unit doesn't run
		named = namedImages{pinnable: loaded.Images, newest: loaded.Refresh, pulls: mayPull(name, loaded.File)}
		named.others = slices.DeleteFunc(loaded.File.Images(name), func(image string) bool { return slices.Contains(loaded.Images, image) })
	}
	if !perInstance().Match(descriptionLine().ReplaceAll(text, nil)) {
		c.images[file] = named
	}
	return named
}

// pinPushed adds the digests of pushed images and pulled tags to those that a change brings. Machines know
// such an image only by its digest. As with brought, a nil result leaves the unit's digests as they are.
//
// A digest stays with its version. A new text takes the latest push, and so does a change that asks
// for it. Any start takes it if the unit has no digest yet, or has Pull=always.
func (c *changeSet) pinPushed(p *status.Snapshot, change api.Change, old, next *registry.Unit, brought map[string]string, s *step) map[string]string {
	if !p.HasPushedOrPulled() || next.Target == registry.Target_GONE {
		return brought
	}
	newText := next.File != old.GetFile() || old.GetTarget() == registry.Target_GONE
	starts := change.Target == api.TargetLaunched || change.Restart
	loads := change.Target == api.TargetLoaded && old.GetTarget() < registry.Target_LOADED
	named := c.imagesIn(p.View, change.Name, unit.Hash(next.File))
	set := p.ImageSet(change.Name, cmp.Or(change.Set, next.Set), cmp.Or(old.GetFile(), next.File))
	if newText || starts {
		c.noteUnpinnable(p, change.Name, next.File, set, named.others)
	}
	has := brought
	if has == nil && c.sameOnMachine(p.View, old.GetFile(), next.File) {
		has = registry.Pinned(old)
	}
	pins := map[string]string{}
	maps.Copy(pins, has)
	for _, image := range named.pinnable {
		latest := p.LatestDigest(set, image, change.Name, old)
		if latest == "" {
			continue
		}
		s.pushed = append(s.pushed, image)
		followsPush := named.newest && p.Pushed(set, image) != nil // a pull waits for a release
		switch {
		case change.Version != 0, change.Images[image] != "":
		case change.NewImages, followsPush && (newText || change.Restart || starts && old.GetTarget() != registry.Target_LAUNCHED):
			pins[image] = latest
		case newText, has[image] == "" && (starts || loads):
			pins[image] = cmp.Or(c.templatesPins(p, change.Name, next.File)[image], latest)
		}
	}
	if maps.Equal(pins, has) {
		return brought
	}
	return pins
}

// templatesPins are the digests of an instance's template, if both have this text. So a further
// instance runs what the others run, also after a rollback.
func (c *changeSet) templatesPins(p *status.Snapshot, name unit.Name, file string) map[string]string {
	if of, _ := name.Template(); p.Template(name).GetFile() != file || c.renewed[of] {
		return nil
	}
	return registry.Pinned(p.Template(name))
}

// noteUnpinnable warns of the names of pushed images that a unit uses in vain, once for each text.
func (c *changeSet) noteUnpinnable(p *status.Snapshot, name unit.Name, file, set string, images []string) {
	for _, image := range images {
		if digest := p.Pushed(set, image).GetDigest(); digest != "" && !c.unpinnable[file+image] {
			c.unpinnable[file+image] = true
			c.notes = append(c.notes, fmt.Sprintf("%s: it doesn't get the pushed image %s by that name; use Image= in [Container] without Pull=never, or write %[2]s@%s", name, image, digest))
		}
	}
}

// mayPull says whether some command of a unit may pull its image.
func mayPull(name unit.Name, f *unit.File) bool {
	never := slices.DeleteFunc(f.RunFlags("pull"), func(policy string) bool { return policy != "never" })
	return len(f.Images(name)) > len(never)
}

// checkShortNames refuses a command that names a pushed image, and would get Docker Hub's image
// of that name. A unit that is placed may keep its text, and go back to an earlier one. An image
// that is in use by that name gets only the warning of noteUnpinnable.
func (c *changeSet) checkShortNames(p *status.Snapshot, change api.Change, old, next *registry.Unit) error {
	isNew := !hasHad(old, next.File) || isPlaced(next) && !isPlaced(old)
	if !isNew || next.Target == registry.Target_GONE || !p.HasPushedOrPulled() {
		return nil
	}
	named := c.imagesIn(p.View, change.Name, unit.Hash(next.File))
	set := p.ImageSet(change.Name, cmp.Or(change.Set, next.Set), cmp.Or(old.GetFile(), next.File))
	for _, image := range named.others {
		ref, _ := run.ParseImage(image) // the others are valid names
		isShort := ref.Registry == run.DefaultRegistry && !strings.Contains(image, run.DefaultRegistry+"/")
		pushed := p.Pushed(set, image)
		isMistaken := pushed != nil && isShort && named.pulls
		if isMistaken && !c.pullsAlready(p.View, change.Name, image) {
			return api.BadRequest("%s: in a command, %s is Docker Hub's image, not the pushed one; use Image= in [Container], or write %[2]s@%s, or %s for Docker Hub's",
				change.Name, image, pushed.Digest, ref)
		}
	}
	return nil
}

// pullsAlready says whether a unit, or an instance of its template, is placed with a command that
// pulls an image. A change then brings no image that did not run before.
func (c *changeSet) pullsAlready(view registry.View, name unit.Name, image string) bool {
	family := registry.Single(registry.UnitKey(name))
	if stem, _, hasInstances := strings.Cut(string(name), "@"); hasInstances {
		family = registry.Prefix(registry.UnitsPrefix + stem + "@")
	}
	for rec := range view.Range(family) {
		u, err := registry.Decode[registry.Unit](rec)
		if err != nil || !isPlaced(u) {
			continue
		}
		named := c.imagesIn(view, unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), unit.Hash(u.File))
		if named.pulls && slices.Contains(named.others, image) {
			return true
		}
	}
	return false
}
