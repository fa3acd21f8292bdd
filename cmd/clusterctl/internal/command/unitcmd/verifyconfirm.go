package unitcmd

import (
	"cmp"
	"os"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// verifyConfirm finds a confirm= that does not fit the volumes of the files, and a missing MaxLoss=.
// That is an error if they are a whole application, and else a warning: the cluster may have the rest.
func verifyConfirm(files []unitfile.Source, results []*verified, isWhole bool) {
	mayWait := func(d unitfile.Source) bool { return unit.MayConfirm(d.Text) || unit.MayHaveCopies(d.Text) }
	if !slices.ContainsFunc(files, mayWait) {
		return
	}
	change := forecast.ConfirmChange{OnlyFiles: true, Changed: map[unit.Name]bool{}}
	change.Defined = change.Changed
	change.Hides = func(string) bool { return false }
	resultOf := map[unit.Name]*verified{}
	for i, d := range files {
		if !results[i].OK {
			return // it may be the one with the volume
		}
		rendered := d.PlanFile().Runs()
		for _, name := range sampleInstances(d.Name, rendered) {
			u := forecast.UnitOf(name, rendered)
			if front := forecast.FrontOf(name, rendered); front.Bypass != "" || front.Options.Routing().Serves() {
				u = cmp.Or(u, &front)
			}
			if u != nil && resultOf[name] == nil {
				u.Set = "these files"
				u.ConfirmsByDefault = true
				change.After = append(change.After, *u)
				change.Changed[name] = true
				resultOf[name] = results[i]
			}
		}
	}
	for _, r := range forecast.JudgeConfirm(change).Refusals {
		result := resultOf[r.Unit]
		result.add(finding{Warning: !isWhole, Text: result.File + ": " + r.Text})
	}
}

// sampleInstances returns the unit itself, or enough instances of a template to show what keeps them apart.
func sampleInstances(name unit.Name, rendered *unit.File) []unit.Name {
	if !name.IsTemplate() {
		return []unit.Name{name}
	}
	if options, _ := rendered.Options(name); options.Instances > 1 { // the file has been verified
		return []unit.Name{name.InstanceOf("1"), name.InstanceOf("2")}
	}
	return []unit.Name{name.InstanceOf("1")}
}

func areDirectories(paths []string) bool {
	return !slices.ContainsFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || !info.IsDir()
	})
}
