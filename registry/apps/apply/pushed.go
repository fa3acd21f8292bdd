package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// namedImages are the images of a text.
type namedImages struct {
	pinnable   []string // a version can pin their digests
	inCommands []string // a version pins them only if they are pushed ones
	local      []string // with Pull=never
	newest     bool     // Pull=always
}

// imagesIn reads a text once for all units in which it means the same.
func (c *changeSet) imagesIn(view registry.View, name unit.Name, file unit.Hash) namedImages {
	named, known := c.images[file]
	if known {
		return named
	}
	text := c.text(view, file)
	if loaded, err := container.Load(name, text); err == nil { // otherwise the unit doesn't run
		named = namedImages{pinnable: loaded.Images, newest: loaded.Refresh}
		named.inCommands = without(container.CommandImages(name, text), named.pinnable)
		named.local = without(loaded.File.Images(name), slices.Concat(named.pinnable, named.inCommands))
		if len(named.pinnable) == 0 {
			named.newest = slices.Contains(loaded.File.RunFlags("pull"), "always")
		}
	}
	if !perInstance().Match(descriptionLine().ReplaceAll(text, nil)) {
		c.images[file] = named
	}
	return named
}

func without(images, others []string) []string {
	return slices.DeleteFunc(images, func(image string) bool { return slices.Contains(others, image) })
}

// pinPushed adds the digests of pushed images and pulled tags to those that a change brings. Machines know
// such an image only by its digest. As with brought, a nil result leaves the unit's digests as they are.
//
// A digest stays with its version. A new text takes the latest push, and so does a change that asks
// for it. Any start takes it if the unit has no digest yet, or has Pull=always.
func (c *changeSet) pinPushed(
	p *status.Snapshot, change api.Change, old, next *registry.Unit, brought map[string]string, s *step,
) map[string]string {
	if !p.Images.HasPushedOrPulled() || next.Target == registry.Target_GONE {
		return brought
	}
	newText := next.File != old.GetFile() || old.GetTarget() == registry.Target_GONE
	starts := change.Target == api.TargetLaunched || change.Restart
	loads := change.Target == api.TargetLoaded && old.GetTarget() < registry.Target_LOADED
	named := c.imagesIn(p.View, change.Name, unit.Hash(next.File))
	set := p.Images.SetFor(change.Name, cmp.Or(change.Set, next.Set), cmp.Or(old.GetFile(), next.File))
	if newText || starts {
		c.noteUnpinnable(p, change.Name, next.File, set, named.local)
	}
	has := brought
	if has == nil && c.sameOnMachine(p.View, old.GetFile(), next.File) {
		has = registry.Pinned(old)
	}
	launches := starts && old.GetTarget() != registry.Target_LAUNCHED
	startsAnew := newText || change.Restart || launches
	pins := map[string]string{}
	maps.Copy(pins, has)
	for _, image := range slices.Concat(named.pinnable, named.inCommands) {
		latest := p.Images.LatestDigest(set, image, change.Name, old)
		if latest == "" || slices.Contains(named.inCommands, image) && p.Images.Pushed(set, image) == nil {
			continue
		}
		s.pushed = append(s.pushed, image)
		followsPush := named.newest && p.Images.Pushed(set, image) != nil // a pull waits for a release
		switch {
		case change.Version != 0, change.Images[image] != "":
		case change.NewImages, followsPush && startsAnew:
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
	if of, _ := name.Template(); p.UnitRecords.Template(name).GetFile() != file || c.renewed[of] {
		return nil
	}
	return registry.Pinned(p.UnitRecords.Template(name))
}

// noteUnpinnable warns of the names of pushed images that a unit never pulls, once for each text.
func (c *changeSet) noteUnpinnable(p *status.Snapshot, name unit.Name, file, set string, images []string) {
	for _, image := range images {
		if digest := p.Images.Pushed(set, image).GetDigest(); digest != "" && !c.unpinnable[file+image] {
			c.unpinnable[file+image] = true
			c.notes = append(c.notes, fmt.Sprintf("%s: it doesn't get the pushed image %s by that name; remove Pull=never or --pull=never, or write %[2]s@%s", name, image, digest))
		}
	}
}
