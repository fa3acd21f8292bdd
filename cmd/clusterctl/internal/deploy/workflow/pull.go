package workflow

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

// imagePulls follows the tags of images: it looks up their digests, and has the release take them.
type imagePulls struct {
	p      *cli.Program
	client *api.Client
	all    bool // look up every tag, and not only those whose unit asks for it

	pulled []*imagetags.Tag
}

// plan looks the tags up, and notes in cluster which units lack their digests.
func (ip *imagePulls) plan(
	ctx context.Context, set deploy.Set, cluster deploy.Cluster, isCompose bool, isBuilt func(string) bool,
) error {
	switch {
	case !ip.all && !isCompose:
		return nil
	case set.Name == "":
		return cli.UsageError("apply: --pull makes a release of an application; apply a directory, or name the application with --set NAME")
	}
	all := imagetags.Of(set.Files)
	if ip.all && !isCompose {
		warnOfUnpulled(ip.p, set.Files, all)
	}
	tags := slices.DeleteFunc(all, func(t *imagetags.Tag) bool {
		asked := ip.all || t.Always
		return !asked || t.IsFixed() || isBuilt(t.Name)
	})
	imagetags.Each(tags, func(t *imagetags.Tag) error { return t.LookUp(ctx, ip.client, set.Name) })
	var errs []error
	for _, t := range tags {
		switch {
		case t.WasNotAsked() && !ip.all:
			ip.p.WarnEach([]string{fmt.Sprintf("%s: it is not known whether %s has a newer image: %v", t.Path, t.Name, t.Err)})
		case t.Err != nil:
			errs = append(errs, fmt.Errorf("%s: pull %s: %w; nothing was changed", t.Path, t.Name, t.Err))
		case t.Digest != "":
			ip.pulled = append(ip.pulled, t)
		}
	}
	if len(errs) > 0 || len(ip.pulled) == 0 {
		return errors.Join(errs...)
	}
	present, err := api.ReleaseUnitsCall.At(set.Name).At("0").Do(ctx, ip.client, api.None{})
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	for _, t := range ip.pulled {
		cluster.Outdate(t.Name, t.Behind(present.Units))
	}
	return nil
}

// warnOfUnpulled names the images whose digests a unit's version can't record.
func warnOfUnpulled(p *cli.Program, files []deploy.File, tags []*imagetags.Tag) {
	seen := map[*deploy.Text]bool{}
	for _, f := range files {
		if seen[f.Text] || f.Name.IsTemplate() {
			continue
		}
		seen[f.Text] = true
		image := f.Runs().MainImage(f.Name)
		if image != "" && !slices.ContainsFunc(tags, func(t *imagetags.Tag) bool { return t.Users[f.Name] }) {
			p.WarnEach([]string{fmt.Sprintf("%s: --pull leaves out %s; name it with Image= in [Container], without Pull=never", f.Path, image)})
		}
	}
}

// record has the release take the digests that the plan has shown.
func (ip *imagePulls) record(ctx context.Context, set string) error {
	for _, t := range ip.pulled {
		if err := t.Record(ctx, ip.client, set); err != nil {
			return fmt.Errorf("%s: pull %s: %w; no unit was changed", t.Path, t.Name, err)
		}
	}
	return nil
}

// noteKeptPulls says, after a failed release, which of the pulled images that it brought come again.
// The cluster leaves out those of the unit that has failed.
func noteKeptPulls(
	ctx context.Context, p *cli.Program, client *api.Client, set string, plan deploy.Plan, wentBack bool,
) {
	brought := map[string]bool{}
	for _, s := range plan {
		addFamiliar(brought, s.Images)
	}
	if len(brought) == 0 {
		return
	}
	members, err := client.UnitsOfSet(ctx, set)
	if err != nil {
		return // the release's own error matters more
	}
	lacked := map[string]bool{}
	for _, u := range members.Units {
		addFamiliar(lacked, u.OldImages)
	}
	for _, name := range imagetags.Pulled(ctx, client, set) {
		switch {
		case !brought[name]:
		case wentBack && !lacked[name]:
			p.Note("clusterctl: note: later releases leave out the pulled image %s, until it is pulled again", name)
		default:
			p.Note("clusterctl: note: later releases also take the pulled image %s; if it is at fault, pull a corrected one, or forget it: clusterctl image rm --set %s %[1]s", name, set)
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
