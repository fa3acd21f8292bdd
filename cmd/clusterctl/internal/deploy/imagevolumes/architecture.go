package imagevolumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Misfit is an image that machines of its unit can't run.
type Misfit struct {
	What, Fix string
	IsTotal   bool // none of them can
}

// Misfits checks the new and changed units of a plan. pulled has the digests that the plan gives to
// tags. A unit with --platform is taken to rely on an emulator.
func Misfits(ctx context.Context, c Cluster, plan deploy.Plan, pulled map[string]string) (all []Misfit) {
	steps, usages := changedTexts(plan)
	asked := slices.Clone(usages)
	for i, u := range usages {
		switch {
		case c.IsBuilt(u.Image), len(unit.RunsOf(steps[i].Runs()).MainFlags("platform")) > 0:
			asked[i].Image = ""
		case pulled[u.Image] != "":
			asked[i].Image += "@" + pulled[u.Image]
		}
	}
	ctx, cancel := context.WithTimeout(ctx, warningsWait)
	defer cancel()
	answers := c.ask(ctx, asked)
	for i, s := range steps {
		options, _ := s.Runs().Options(s.Name) // an error is reported when the text is checked
		if m, is := misfit(answers[asked[i].Image].ImageVolumes, options.Requirements); is {
			m.What = strings.Map(phrase.Printable, fmt.Sprintf("%s: the image %s %s", s.Name, usages[i].Image, m.What))
			all = append(all, m)
		}
	}
	return all
}

// misfit compares an image with the machines that a unit's MachineMetadata= allows.
func misfit(image api.ImageVolumes, required []unit.Requirement) (m Misfit, is bool) {
	var able, unable []string
	for _, machine := range image.MachineArchitectures {
		excludes := func(r unit.Requirement) bool {
			return r.Key == registry.FactArch && !r.Matches(map[string]string{r.Key: machine})
		}
		switch {
		case slices.ContainsFunc(required, excludes):
		case slices.ContainsFunc(image.Architectures, func(made string) bool { return runs(machine, made) }):
			able = append(able, machine)
		default:
			unable = append(unable, machine)
		}
	}
	if len(image.Architectures) == 0 || len(unable) == 0 {
		return m, false
	}
	made := strings.Join(image.Architectures, ", ")
	if len(able) > 0 {
		m.What = fmt.Sprintf("is made for %s, but some machines have %s", made, strings.Join(unable, ", "))
		m.Fix = fmt.Sprintf("add MachineMetadata=arch=%s, or in a compose file platform: linux/%[1]s", able[0])
		return m, true
	}
	m.What = fmt.Sprintf("is made for %s, but its machines have %s", made, strings.Join(unable, ", "))
	m.Fix = fmt.Sprintf("build it with --platform linux/%s, push it, and apply with --pull", unable[0])
	m.IsTotal = true
	return m, true
}

// runs allows for the 32-bit programs of a 64-bit machine.
func runs(machine, made string) bool {
	return made == machine || made == map[string]string{"amd64": "386", "arm64": "arm"}[machine]
}
