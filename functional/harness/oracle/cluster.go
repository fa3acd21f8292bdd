package oracle

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
)

// Cluster runs a batch with clusterctl compose. docker has the history of each project: a step
// ends as soon as the reports agree with it.
func Cluster(ctx context.Context, b Batch, docker map[string]History) (map[string]*Result, error) {
	r := &run{Batch: b, compose: "clusterctl compose", ready: "clusterctl list-units", hasOverlays: true}
	r.isExpected = func(m *member, step Step) bool {
		// A difference that an earlier step has shown is not waited for again.
		differences := Compare(m.Project, docker[m.Name], &m.Result, Steps[:slices.Index(Steps, step)+1]...)
		return !slices.ContainsFunc(differences, func(d Difference) bool { return d.Step == step && d.Verdict == Unnamed })
	}
	if err := r.install(ctx, ""); err != nil {
		return nil, err
	}
	if _, err := r.shell(ctx, "m1", labelMachines(b.Projects)); err != nil {
		return nil, err
	}
	each(r.members, commandsMax, func(m *member) {
		// Its exit code says that there are changes. If it refuses the project, so does up.
		m.Plan, _ = r.shell(ctx, "m1", fmt.Sprintf("cd %s && exec clusterctl apply --dry-run --set %s %s %s", quote(m.dir()), m.Name, quote(path.Base(m.File)), m.overridePath()))
	})
	return r.steps(ctx)
}

var labelConstraint = regexp.MustCompile(`^node\.labels\.([\w.-]+) *== *([\w.-]+)$`)

// labelMachines returns a script that gives the machines the labels that Swarm's files ask for.
func labelMachines(projects []*Project) (script string) {
	values := map[string][]string{}
	for _, p := range projects {
		for _, s := range p.services() {
			if s.Deploy == nil {
				continue
			}
			for _, constraint := range s.Deploy.Placement.Constraints {
				if found := labelConstraint.FindStringSubmatch(constraint); found != nil && !slices.Contains(values[found[1]], found[2]) {
					key, value := found[1], found[2]
					values[key] = append(values[key], value)
					script += fmt.Sprintf("clusterctl machine set m%d %s=%s\n", len(values[key]), key, value)
				}
			}
		}
	}
	return script
}
