package apply

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// IsPublicImage says whether an image can be pulled without a login. With an error, that is not known.
type IsPublicImage func(ctx context.Context, p *status.Snapshot, image string) (bool, error)

// publicImages asks image registries about the images that a deployer may run only if they are public.
// It serves one request, which asks about each image once, however often it plans its changes.
type publicImages struct {
	p       *status.Snapshot
	askAll  func(images []string) []ownership.ImageAccess
	answers map[string]ownership.ImageAccess
}

// questionsAtOnce bounds the processes that one request starts.
const questionsAtOnce = 8

func (h Applier) newPublicImages(ctx context.Context, p *status.Snapshot) *publicImages {
	askAll := func(images []string) []ownership.ImageAccess {
		ctx, cancel := context.WithTimeout(ctx, imagesWait)
		defer cancel()
		answers := make([]ownership.ImageAccess, len(images))
		turns := make(chan struct{}, questionsAtOnce)
		var asking sync.WaitGroup
		for i, image := range images {
			turns <- struct{}{}
			asking.Go(func() {
				defer func() { <-turns }()
				public, err := h.IsPublicImage(ctx, p, image)
				if err != nil && ctx.Err() != nil {
					err = errors.New("its image registry did not answer in " + imagesWait.String())
				}
				answers[i] = ownership.ImageAccess{Public: public, Failure: err}
			})
		}
		asking.Wait()
		return answers
	}
	return &publicImages{p: p, askAll: askAll, answers: map[string]ownership.ImageAccess{}}
}

// judge returns the refusals of the images that are not public. The error is for an image of which
// that is not known, and is safe to retry.
func (x *publicImages) judge(ledger *ownership.Ledger) ([]unit.SyntaxError, error) {
	open := ledger.OpenImages()
	var unasked []string
	for _, image := range open {
		if _, known := x.answers[image.Ref.String()]; !known {
			unasked = append(unasked, image.Ref.String())
		}
	}
	slices.Sort(unasked)
	unasked = slices.Compact(unasked)
	for i, answer := range x.askAll(unasked) {
		x.answers[unasked[i]] = answer
	}
	var refused []unit.SyntaxError
	var unknown error
	had := map[string]map[string]bool{} // by set
	for _, image := range open {
		access := x.answers[image.Ref.String()]
		if access.Failure != nil {
			if had[image.Set] == nil {
				had[image.Set] = imagesOfSet(x.p, image.Set)
			}
			access.WasUsed = had[image.Set][image.Ref.String()]
		}
		lines := ledger.JudgeAccess(image, access)
		if access.Failure == nil {
			refused = append(refused, lines...)
		} else if len(lines) > 0 && unknown == nil {
			unknown = api.NoAnswer("%v", lines[0].Error())
		}
	}
	return refused, unknown
}

// imagesOfSet returns the images of the kept versions of a set's units and of its kept releases, in
// the form of [ownership.OpenImage]. Templates don't count: only their instances' images are judged.
func imagesOfSet(p *status.Snapshot, set string) map[string]bool {
	had := map[string]bool{}
	note := func(name unit.Name, v *registry.UnitVersion) {
		if name.IsTemplate() {
			return
		}
		for _, ref := range images.Of(p, name, v) {
			had[ownership.ExactImage(ref).String()] = true
			if ref.Tag != "" {
				ref.Digest = ""
				had[ref.String()] = true
			}
		}
	}
	for name, u := range p.UnitRecords.Stored() {
		if p.Images.SetFor(name, u.GetSet(), u.GetFile()) != set {
			continue
		}
		for _, v := range registry.Versions(u) {
			note(name, v)
		}
	}
	record, _, _ := apps.Read(p.View, set) // one that can't be read has no releases to go back to
	for _, release := range apps.All(record) {
		content, _ := apps.Content(p.View, release)
		for name, units := range apps.Units(content) {
			note(name, units.GetWant().GetVersion())
			note(name, units.GetBefore().GetVersion())
		}
	}
	return had
}

// latestPins returns the digests that a new text would get.
func latestPins(p *status.Snapshot, m ownership.Member) map[string]string {
	loaded, err := container.Load(m.Name, m.Text)
	if err != nil {
		return nil // the ledger refuses the text
	}
	pins := map[string]string{}
	old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(m.Name))
	if old.GetSet() != m.Set {
		old = nil
	}
	for _, image := range loaded.Images {
		pins[image] = p.Images.LatestDigest(m.Set, image, m.Name, old)
	}
	return pins
}
