package precheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Migration returns a job that the plan runs and that other units come after. There is none in a
// plan that only creates units: no earlier version could be left with the migrated data.
func Migration(plan deploy.Plan) (job deploy.File, found bool) {
	var files []deploy.File
	runs, isFirst := map[unit.Name]bool{}, true
	for _, s := range plan {
		if isFirst = isFirst && s.Action == deploy.Create; s.Action == deploy.Remove {
			continue
		}
		files = append(files, s.File)
		if starts(s) && s.Runs().IsJob() {
			runs[s.Name] = true
		}
	}
	if isFirst || len(runs) == 0 {
		return job, false
	}
	groups, _ := deploy.Order(files) // the plan has passed this check
	for _, g := range groups {
		for _, earlier := range g.After {
			if job := groups[earlier].Example(); runs[job.Name] {
				return job, true
			}
		}
	}
	return job, false
}

func starts(s deploy.Step) bool {
	return s.Change.Target == api.TargetLaunched || s.Effect == deploy.Restarts
}

// changes says that a unit is to run with a new version. Only its failure takes a release back.
func changes(s deploy.Step) bool {
	return (s.Action == deploy.Create || s.Action == deploy.Replace) && (starts(s) || s.Effect != deploy.NoEffect)
}

// Scenario has all new and changed units, since they must fit together. Jobs have given their room back
// by then, unless a unit requires them.
func Scenario(plan deploy.Plan) api.Scenario {
	required := map[unit.Name]bool{}
	for _, s := range plan {
		if changes(s) {
			for _, name := range s.Runs().Required(s.Name) {
				required[s.Name.Companion(name)] = true
			}
		}
	}
	scenario := api.Scenario{Files: map[unit.Hash][]byte{}}
	for _, s := range plan {
		switch {
		case s.Action == deploy.Remove:
			scenario.Remove = append(scenario.Remove, s.Name)
		case s.Action == deploy.Keep, s.Name.IsTemplate():
		case required[s.Name], !s.Runs().IsJob() && (changes(s) || starts(s)):
			scenario.Files[s.Hash], scenario.Add = s.Bytes, append(scenario.Add, api.Addition{Unit: s.Name, File: s.Hash})
		}
	}
	return scenario
}

// Unplaced has a line for each file with a unit that no machine would take.
func Unplaced(plan deploy.Plan, prospect api.Prospect) (lines []string) {
	reasons, named := map[unit.Name]string{}, map[*deploy.Text]bool{}
	for _, u := range prospect.Pending {
		if !u.Before {
			reasons[u.Unit] = u.Text
		}
	}
	for _, s := range plan {
		why, pending := reasons[s.Name]
		if pending && changes(s) && !named[s.Text] && !s.Runs().IsOverlay(s.Name) { // a network is only where its members are
			named[s.Text] = true
			lines = append(lines, fmt.Sprintf("%s: %s would fit on no machine: %s", s.Path, s.Name, why))
		}
	}
	return lines
}

// Images has a line for each image that neither a machine nor its image registry has, and one for each
// that the cluster was not able to look for. isBuilt says that apply builds an image.
func Images(ctx context.Context, client *api.Client, set string, plan deploy.Plan, isBuilt func(string) bool) (missing, unchecked []string) {
	var files []deploy.File
	for _, s := range plan {
		if changes(s) {
			files = append(files, s.File)
		}
	}
	tags := slices.DeleteFunc(imagetags.Of(files), func(t *imagetags.Tag) bool { return isBuilt(t.Name) })
	imagetags.Each(tags, func(t *imagetags.Tag) error {
		_, noCopy := api.ImageVolumesCall.Do(ctx, client, api.ImageQuery{Image: t.Name, Set: set, Offline: true})
		if noCopy == nil {
			return nil
		}
		if err := t.LookUp(ctx, client, set); err != nil || t.Digest != "" {
			return err
		}
		return noCopy // it was pushed
	})
	for _, t := range tags {
		why, _, _ := strings.Cut(fmt.Sprint(t.Err), "\n")
		if t.WasNotAsked() {
			unchecked = append(unchecked, "images are not checked before the migration: "+why)
		} else if t.Err != nil {
			missing = append(missing, fmt.Sprintf("%s: the image %s is not available: %s", t.Path, t.Name, why))
		}
	}
	return missing, slices.Compact(unchecked)
}
