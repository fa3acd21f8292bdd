package ownership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// ImageUse is what decides about a deployer's images, besides a unit's text.
type ImageUse struct {
	Pins map[string]string // the digests that the unit's record gives to names
	Sets []string          // of the deployer, who may read their images anyway
	Dry  bool              // the images that an apply builds are not pushed yet
}

// usedImage is an image as a machine would look for it.
type usedImage struct {
	written    string
	ref        run.Image
	digest     string // empty: whichever the name has
	mayBeBuilt bool
	isPulled   bool // false: it is whatever a machine has under that name
}

// OpenImage is an image that a unit may run only if it is public.
type OpenImage struct {
	Set string
	Ref run.Image // see ExactImage

	unit unit.Name
	used usedImage
}

// ExactImage returns an image as its registry is asked for it: by its digest if it has one.
func ExactImage(ref run.Image) run.Image {
	if ref.Digest != "" {
		ref.Tag = ""
	}
	return ref
}

// ImageAccess is what an image registry has told a client without a login.
type ImageAccess struct {
	Public  bool
	Failure error // why there is no answer; nil if there is one
	WasUsed bool  // the set has had the image, which counts only without an answer
}

// JudgeImages returns the images of a unit that its deployer may not run. All sets share the caches
// and logins of machines, so an isolated set runs only what is public, pushed for it or granted.
// The caller must also pass each of [Ledger.OpenImages] to [Ledger.JudgeAccess].
func (l *Ledger) JudgeImages(m Member, use ImageUse) (refused []unit.SyntaxError) {
	loaded, err := container.Load(m.Name, m.Text)
	if err != nil {
		return nil // Judge refuses it, as it does an invalid name
	}
	for _, written := range imagesOf(m.Name, loaded) {
		ref, _ := run.ParseImage(written)
		inText := string(ref.Digest)
		pin := ""
		pinnable := slices.Contains(loaded.Images, written)
		if pinnable {
			pin = use.Pins[written]
		}
		for _, digest := range slices.Compact([]string{cmp.Or(inText, pin), cmp.Or(pin, inText)}) {
			image := usedImage{written, ref, digest, use.Dry && pinnable && digest == "", pinnable}
			refused = append(refused, l.judgeImage(m, image, use.Sets)...)
		}
	}
	return refused
}

func (l *Ledger) judgeImage(m Member, image usedImage, sets []string) []unit.SyntaxError {
	problem := func(what, fix string) []unit.SyntaxError {
		return []unit.SyntaxError{{File: string(m.Name), What: "the image " + image.written + " " + what, Fix: fix}}
	}
	isVisible := func(i *registry.Image) bool { return i.Set == "" || i.Set == m.Set || slices.Contains(sets, i.Set) }
	isGranted := func(pattern string) bool { return run.ImagePattern(pattern).Matches(image.ref) }
	g := registry.GrantOf(l.view, m.Set)
	records := l.imagesWith(image.digest)
	switch {
	case slices.ContainsFunc(records, func(i *registry.Image) bool { return bundle.IsProgramImage(i.Name) }):
		return problem("is the program of another unit", "push an image for this application")
	case slices.ContainsFunc(records, func(i *registry.Image) bool { return i.IsPushed() && isVisible(i) }):
		return nil
	case mayBeImageID(image.written) && !image.mayBeBuilt:
		return problem("could be the ID of another one", "write its name with a tag")
	case slices.ContainsFunc(records, (*registry.Image).IsPushed) && !l.wasPulled(m, image):
		// Whatever is granted: docker.io/library/* also matches a pushed myapp:1.
		return problem("has a digest that does not belong to the application "+m.Set, "push the image for this application")
	case slices.ContainsFunc(g.GetImages(), isGranted):
		return nil
	case image.isPulled:
		ref := image.ref
		ref.Digest = image.digest
		l.open = append(l.open, OpenImage{Set: m.Set, Ref: ExactImage(ref), unit: m.Name, used: image})
		return nil
	}
	what := "is taken from the machine, and is not granted to the application " + m.Set
	return l.restrict(m.Set, "images", problem(what, "remove Pull=never, or "+askForGrant(m.Set, image.ref)))
}

func askForGrant(set string, ref run.Image) string {
	const format = "ask an admin to run: clusterctl grant --set %s --run-image %s/%s"
	return fmt.Sprintf(format, set, ref.Registry, ref.Repository)
}

// OpenImages returns the images for which [Ledger.JudgeImages] needs an answer from an image registry.
func (l *Ledger) OpenImages() []OpenImage { return l.open }

// JudgeAccess refuses an image that is not known to be public. An image registry that fails does
// not take from a set the images that it has had.
func (l *Ledger) JudgeAccess(image OpenImage, access ImageAccess) []unit.SyntaxError {
	if access.Public || access.Failure != nil && access.WasUsed {
		return nil
	}
	line := unit.SyntaxError{File: string(image.unit), What: "the image " + image.used.written}
	if image.used.digest != image.used.ref.Digest {
		line.What += " with the digest " + image.used.digest
	}
	if access.Failure != nil {
		line.What += fmt.Sprintf(" is not known to be public (%v)", access.Failure)
		line.Fix = "try again, or " + askForGrant(image.Set, image.Ref)
	} else {
		line.What += " can't be pulled without a login, and is neither pushed nor granted to the application " + image.Set
		line.Fix = "check its name, push it, or " + askForGrant(image.Set, image.Ref)
	}
	if !image.used.mayBeBuilt {
		return l.restrict(image.Set, "images", []unit.SyntaxError{line})
	}
	if registry.GrantOf(l.view, image.Set).GetIsolated() {
		line.What += ", so it is refused unless this apply builds it"
		l.warn("builds", line.Error())
	}
	return nil
}

// wasPulled says whether the unit has had an image's digest, or its tag was found to have it. A set
// that pushes a public image does not take it from the others.
func (l *Ledger) wasPulled(m Member, image usedImage) bool {
	history := registry.Lookup[registry.Unit](l.view, registry.UnitKey(m.Name)).GetHistory()
	hasImage := func(v *registry.UnitVersion) bool { return v.Images[image.written] == image.digest }
	isPulled := func(i *registry.Image) bool { return status.IsPulledTag(i) && i.Name == image.ref.String() }
	return slices.ContainsFunc(history, hasImage) || slices.ContainsFunc(l.imagesWith(image.digest), isPulled)
}

// imagesWith returns the records of images with a digest.
func (l *Ledger) imagesWith(digest string) []*registry.Image {
	if l.images == nil && digest != "" {
		l.images = map[string][]*registry.Image{}
		for rec := range l.view.Range(registry.Prefix(registry.ImageRecordsPrefix)) {
			if i, err := registry.Decode[registry.Image](rec); err == nil && i.Digest != "" {
				l.images[i.Digest] = append(l.images[i.Digest], i)
			}
		}
	}
	return l.images[digest]
}

// imagesOf returns the images that a unit runs, pulls or mounts, as they are written. It misses those
// that only the machine knows, as with a variable or a shell, but a confined unit has none of these.
func imagesOf(name unit.Name, loaded *container.Loaded) []string {
	images := slices.Concat(loaded.File.Images(name), loaded.Images)
	for _, written := range loaded.File.RunFlags("mount") {
		expanded, _ := name.Expand(written) // what only a machine can expand is no mount below
		mount, _, err := run.Reader{}.Mount(expanded)
		if err == nil && mount.Image != "" && !container.IsQuadlet(mount.Image) {
			images = append(images, mount.Image)
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// mayBeImageID says whether a machine may take a name for the ID of any image that it has.
func mayBeImageID(image string) bool {
	return strings.Trim(strings.TrimPrefix(image, "sha256:"), "0123456789abcdef") == ""
}
