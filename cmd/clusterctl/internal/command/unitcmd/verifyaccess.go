package unitcmd

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/unit"
)

// verifyAccess adds all that would be refused because it opens access, or ends another protection.
func verifyAccess(
	ctx context.Context, p *cli.Program, offline bool, env *unitfile.Environment,
	files []unitfile.Source, results []*verified,
) {
	var change unprotect.Change
	for i, d := range files {
		rendered := d.PlanFile().Runs()
		access := exposure.AccessOf(d.Name, rendered)
		for _, port := range access.Ports {
			if why := port.Refusal(); why != "" {
				results[i].add(finding{Text: d.Position(lineWith(d.Text, port.Written)) + ": " + why, Refused: true})
			}
		}
		if err := program.CheckPrivate(unitfile.ProgramsOf(files[i:i+1]), nil); err != nil {
			results[i].add(finding{Text: d.File + ": " + err.Error(), Refused: true})
		}
		for _, name := range sampleInstances(d.Name, rendered) {
			change.RoutedAfter = append(change.RoutedAfter, exposure.UnitOf(name, rendered))
			change.Texts = append(change.Texts, unprotect.Text{Name: name, After: d.Text})
		}
	}
	if env.Compose.Project != nil {
		change.DroppedGuards = env.Compose.Project.DroppedGuards
	}
	losses := unprotect.In(change)
	if !offline {
		losses = lossesInCluster(ctx, p, env, files, losses)
	}
	if err := p.Unnamed(losses); err != nil && len(results) > 0 {
		at := results[culprit(files, losses.Losses[0])]
		at.add(finding{Text: at.File + ": " + err.Error(), Refused: true})
	}
}

// culprit returns the index of the first file that a loss names, or that names its subject; else 0.
func culprit(files []unitfile.Source, loss api.Loss) int {
	return max(0, slices.IndexFunc(files, func(d unitfile.Source) bool {
		return strings.Contains(loss.Text, " "+string(d.Name)) || bytes.Contains(d.Text, []byte(loss.Subject))
	}))
}

// lossesInCluster returns the losses of replacing the cluster's units by the files. It returns those of the
// files alone if the cluster can't say: only apply provides what they need, such as secrets and images.
func lossesInCluster(
	ctx context.Context, p *cli.Program, env *unitfile.Environment, files []unitfile.Source, alone *api.Unprotection,
) *api.Unprotection {
	client, err := p.Client()
	if err != nil {
		return alone
	}
	request := api.Apply{Files: map[unit.Hash][]byte{}, AllowUnknown: true}
	for _, s := range env.Needs.Secrets {
		request.AssumeSecrets = append(request.AssumeSecrets, s.Name)
	}
	for _, d := range files {
		hash := unit.HashOf(d.Text)
		request.Changes = append(request.Changes, api.Change{Name: d.Name, File: hash, Replace: true})
		request.Files[hash] = d.Text
		maps.Copy(request.Files, d.Contents)
	}
	checked, err := client.DryRunApply(ctx, request)
	if err != nil {
		return alone
	}
	return checked.Unprotects
}

// lineWith returns the number of the first line of a text that has a value, and is no comment.
func lineWith(text []byte, value string) int {
	has := func(line string) bool { return strings.Contains(line, value) && !strings.HasPrefix(line, "#") }
	return max(1, 1+slices.IndexFunc(strings.Split(string(text), "\n"), has))
}
