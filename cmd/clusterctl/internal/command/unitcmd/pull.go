package unitcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit/run"
)

// pulling is the part of an apply that follows the tags of images.
type pulling struct {
	pull   bool
	pulled []*imagetags.Tag
}

// planPulls looks the tags up, and notes in cluster which units lack their digests.
func (a *application) planPulls(ctx context.Context, set deploy.Set, cluster deploy.Cluster) error {
	switch {
	case !a.pull && !a.env.Compose.IsFound():
		return nil
	case set.Name == "":
		return cli.UsageError("apply: --pull makes a release of an application; apply a directory, or name the application with --set NAME")
	}
	all := imagetags.Of(set.Files)
	if a.pull && !a.env.Compose.IsFound() {
		a.warnOfUnpulled(set.Files, all)
	}
	tags := slices.DeleteFunc(all, func(t *imagetags.Tag) bool {
		asked := a.pull || t.Always
		return !asked || t.IsFixed() || a.imageCluster.IsBuilt(t.Name)
	})
	imagetags.Each(tags, func(t *imagetags.Tag) error { return t.LookUp(ctx, a.client, set.Name) })
	var errs []error
	for _, t := range tags {
		switch {
		case t.WasNotAsked() && !a.pull:
			a.p.WarnEach([]string{fmt.Sprintf("%s: it is not known whether %s has a newer image: %v", t.Path, t.Name, t.Err)})
		case t.Err != nil:
			errs = append(errs, fmt.Errorf("%s: pull %s: %w; nothing was changed", t.Path, t.Name, t.Err))
		case t.Digest != "":
			a.pulled = append(a.pulled, t)
		}
	}
	if len(errs) > 0 || len(a.pulled) == 0 {
		return errors.Join(errs...)
	}
	present, err := api.ReleaseUnitsCall.At(set.Name).At("0").Do(ctx, a.client, api.None{})
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	for _, t := range a.pulled {
		cluster.Outdate(t.Name, t.Behind(present.Units))
	}
	return nil
}

// warnOfUnpulled names the images whose digests a unit's version can't record.
func (a *application) warnOfUnpulled(files []deploy.File, tags []*imagetags.Tag) {
	seen := map[*deploy.Text]bool{}
	for _, f := range files {
		if seen[f.Text] || f.Name.IsTemplate() {
			continue
		}
		seen[f.Text] = true
		image := f.Runs().MainImage(f.Name)
		if image != "" && !slices.ContainsFunc(tags, func(t *imagetags.Tag) bool { return t.Users[f.Name] }) {
			a.p.WarnEach([]string{fmt.Sprintf("%s: --pull leaves out %s; name it with Image= in [Container], without Pull=never", f.Path, image)})
		}
	}
}

// recordPulls has the release take the digests that the plan has shown.
func (a *application) recordPulls(ctx context.Context, set string) error {
	for _, t := range a.pulled {
		if err := t.Record(ctx, a.client, set); err != nil {
			return fmt.Errorf("%s: pull %s: %w; no unit was changed", t.Path, t.Name, err)
		}
	}
	return nil
}

// noteKeptPulls says, after a failed release, which of the pulled images that it brought come again.
// The cluster leaves out those of the unit that has failed.
func (a *application) noteKeptPulls(ctx context.Context, wentBack bool) {
	brought := map[string]bool{}
	for _, s := range a.plan {
		addFamiliar(brought, s.Images)
	}
	if len(brought) == 0 {
		return
	}
	members, err := a.client.UnitsOfSet(ctx, a.set.Name)
	if err != nil {
		return // the release's own error matters more
	}
	lacked := map[string]bool{}
	for _, u := range members.Units {
		addFamiliar(lacked, u.OldImages)
	}
	for _, name := range imagetags.Pulled(ctx, a.client, a.set.Name) {
		switch {
		case !brought[name]:
		case wentBack && !lacked[name]:
			a.p.Note("clusterctl: note: later releases leave out the pulled image %s, until it is pulled again", name)
		default:
			a.p.Note("clusterctl: note: later releases also take the pulled image %s; if it is at fault, pull a corrected one, or forget it: clusterctl image rm --set %s %[1]s", name, a.set.Name)
		}
	}
}

func addFamiliar(to map[string]bool, images []string) {
	for _, name := range images {
		if ref, err := run.ParseImage(name); err == nil {
			to[ref.Familiar()] = true
		}
	}
}
