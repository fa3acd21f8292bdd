package unitcmd

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// withInstances adds the instances that Instances= asks for to the units of start or load. If the
// command names instances of a template itself, it means only those.
func withInstances(p *cli.Program, verb string, sources []unitfile.Source) ([]unitfile.Source, error) {
	given := map[unit.Name]bool{}
	hasNamed := map[unit.Name]bool{}
	for _, d := range sources {
		given[d.Name] = true
		if template, isInstance := d.Name.Template(); isInstance && !d.InDirectory {
			hasNamed[template] = true
		}
	}
	all := slices.Clip(sources)
	for _, d := range sources {
		if !d.Name.IsTemplate() || d.Text == nil {
			continue
		}
		template := d.PlanFile()
		files, err := deploy.WithInstances([]deploy.File{template})
		if err != nil {
			return nil, err
		}
		instances := slices.DeleteFunc(files, func(f deploy.File) bool { return given[f.Name] })
		options, _ := template.Runs().Options(d.Name) // the check of the file reports errors
		switch {
		case len(instances) == 0:
		case hasNamed[d.Name]:
			p.Warn(fmt.Sprintf("%s: Instances= is ignored, since the command names the instances to %s", d.File, verb))
		case options.Submitted:
			p.Warn(fmt.Sprintf("%s: Instances= is ignored, since the file has Start=no; name the instances to %s", d.File, verb))
		default:
			for _, f := range instances {
				instance := d
				instance.Name = f.Name
				instance.InDirectory = true
				instance.Implied = true
				all = append(all, instance)
			}
		}
	}
	return all, nil
}
