package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/apporigin"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// checkRenamedSet stops a new application that gets new volumes while an application from the same files
// has data. Volumes are named after their compose project, so another name: leaves the data behind.
func (a *attempt) checkRenamedSet(ctx context.Context, set deploy.Set, here apporigin.Checkout) error {
	isMeant := set.Named || set.Renamed
	if isMeant || here.Origin.Path == "" || !a.createsVolumes() {
		return nil
	}
	former, volumes, err := findFormerSet(ctx, a.client, a.env, here)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	if former == "" {
		return nil
	}
	_, keep := a.setAdvice(deploy.Set{Name: former})
	_, begin := a.setAdvice(set)
	const format = "apply: the new application %s would start without the data of the application %s (%s), which came from the same files; to go on with that application, restore its name or use %s; for a second application, use %s"
	return api.Refused(format, set.Name, former, phrase.SomeOf(volumes), keep, begin)
}

// createsVolumes also counts a volume that a seed fills, since that lacks all later writes.
func (a *attempt) createsVolumes() bool {
	isNew := func(e api.DataEffect) bool { return e.Kind == forecast.Empty }
	return a.checked != nil && slices.ContainsFunc(a.checked.Data, isNew)
}

// findFormerSet returns an application that came from the same files and has volumes; empty if there is none.
func findFormerSet(
	ctx context.Context, client *api.Client, env *unitfile.Environment, here apporigin.Checkout,
) (string, []string, error) {
	list, err := api.SetsCall.Do(ctx, client, api.None{})
	if err != nil {
		return "", nil, err
	}
	for _, set := range list.Sets {
		if set.Units == 0 || set.Latest().ComposeFile != composeFile(env) {
			continue
		}
		if apporigin.Recorded(set).Path == "" { // the list has only the latest release, which may have failed
			set, err = api.SetCall.At(set.Name).Do(ctx, client, api.None{})
			if err != nil {
				return "", nil, err
			}
		}
		if recorded := apporigin.Recorded(set); recorded.Path == "" || here.Differs(ctx, set.Name, recorded) {
			continue
		}
		volumes, err := volumesOfOriginal(ctx, client, set.Name)
		if err != nil || len(volumes) > 0 {
			return set.Name, volumes, err
		}
	}
	return "", nil, nil
}

// volumesOfOriginal returns the volumes that an application's units have used. It returns none for a separate
// copy, since staging often exists before production.
func volumesOfOriginal(ctx context.Context, client *api.Client, set string) (names []string, _ error) {
	members, err := client.UnitsOfSet(ctx, set)
	if err != nil {
		return nil, err
	}
	list, err := client.Volumes(ctx)
	if err != nil {
		return nil, err
	}
	var user api.Unit
	for _, v := range list.Volumes {
		i := slices.IndexFunc(members.Units, func(u api.Unit) bool { return slices.Contains(v.Units, u.Name) })
		if i >= 0 && !v.SetAside && !slices.Contains(names, v.Name) {
			names = append(names, v.Name)
			user = members.Units[i]
		}
	}
	if user.Hash == "" {
		return names, nil
	}
	text, err := client.File(ctx, user.Hash)
	if err != nil {
		return nil, err
	}
	if f, err := unit.Parse(string(user.Name), text); err == nil && f.AppliedAs() != "" {
		return nil, nil
	}
	return names, nil
}
