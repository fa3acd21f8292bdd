package workflow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit/run"
)

// A build is due when any file of its context has changed, even one that the image doesn't contain, such
// as compose.yaml. The plan is shown before the build, so it can't know whether the image will change.

// explain puts a step's effect into words, with its condition if it depends on a build.
func (ib *imageBuilds) explain(s deploy.Step) string {
	var built []string
	for _, b := range ib.due {
		built = append(append(built, b.Tag), b.Aliases...)
	}
	if !onlyGets(s, built) {
		return s.Explanation()
	}
	return strings.TrimPrefix(s.Explanation()+", if the build changes its image", ", ")
}

// onlyGets says whether a step changes a unit for no other reason than some images.
func onlyGets(s deploy.Step, images []string) bool {
	if s.Action != deploy.Replace || s.Change.File != "" || s.Change.NewSecrets {
		return false
	}
	isOther := func(image string) bool {
		return !slices.ContainsFunc(images, func(given string) bool { return isSameImage(image, given) })
	}
	return !slices.ContainsFunc(s.Images, isOther)
}

func isSameImage(a, b string) bool {
	first, err := run.ParseImage(a)
	second, _ := run.ParseImage(b)
	return err == nil && first == second
}

// whyReplan says how the images that were just built or pulled outdate the plan; empty if they don't.
func (a *attempt) whyReplan(ctx context.Context) (string, error) {
	if len(a.builds.due)+len(a.pulls.pulled) == 0 {
		return "", nil
	}
	if outdated, err := a.volumes.review(ctx, a.p); outdated || err != nil {
		return "a new image declares a VOLUME", err
	}
	if len(a.members) == 0 { // a new application has no image yet
		return "", nil
	}
	same, err := a.builds.unchangedImages(ctx)
	if err != nil || len(same) == 0 {
		return "", err
	}
	for _, image := range same {
		fmt.Fprintf(a.p.Stdout, "Image %s is unchanged, so it changes no unit\n", image)
	}
	remains := func(s deploy.Step) bool { return s.Action != deploy.Keep && !onlyGets(s, same) }
	if slices.ContainsFunc(a.plan, remains) { // the cluster leaves out the other steps
		return "", nil
	}
	a.builds.awaitCopies(ctx, copiesTimeout) // now, so that the command ends like any other without a change
	return "no image has changed", nil
}

// unchangedImages returns the built images that all their units have already.
func (ib *imageBuilds) unchangedImages(ctx context.Context) (same []string, _ error) {
	if len(ib.due) == 0 {
		return nil, nil
	}
	present, err := api.ReleaseUnitsCall.At(ib.setName).At("0").Do(ctx, ib.client, api.None{})
	if err != nil {
		return nil, fmt.Errorf("apply: %w; no unit was changed", err)
	}
	for _, b := range ib.due {
		for _, t := range b.tags {
			if t.Digest != "" && len(t.Behind(present.Units)) == 0 {
				same = append(same, t.Name)
			}
		}
	}
	return same, nil
}
