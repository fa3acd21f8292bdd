package model

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/errdefs"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// mapping is how compose-go holds YAML.
type mapping = map[string]any

// loadProject is compose-go's LoadProject, but keeps depends_on from its checks: its search for a
// cycle follows every path, which takes minutes for 30 services.
func loadProject(ctx context.Context, options *cli.ProjectOptions, configure func(*loader.Options)) (*types.Project, error) {
	dir, err := options.GetWorkingDir()
	if err != nil {
		return nil, err
	}
	details, err := options.ReadConfigFiles(ctx, dir, options)
	if err != nil {
		return nil, err
	}
	details.Environment = options.Environment
	var used *loader.Options
	tree, err := loader.LoadModelWithContext(ctx, *details, configure, func(o *loader.Options) {
		o.SetProjectName(projectName(options, details))
		used = o
	})
	if err != nil {
		return nil, err
	}
	services, _ := tree["services"].(mapping)
	if err := checkServiceCount(len(services)); err != nil {
		return nil, err
	}
	dependencies, err := cutDependencies(tree)
	if err != nil {
		return nil, err
	}
	p, err := loader.ModelToProject(tree, used, *details)
	if err != nil {
		return nil, err
	}
	for _, services := range []types.Services{p.Services, p.DisabledServices} {
		for name, s := range services {
			s.DependsOn = dependencies[name]
			services[name] = s
		}
	}
	return p, checkDependencies(p)
}

func cutDependencies(tree mapping) (map[string]types.DependsOnConfig, error) {
	all := map[string]types.DependsOnConfig{}
	services, _ := tree["services"].(mapping)
	for name, value := range services {
		service, _ := value.(mapping)
		var dependencies types.DependsOnConfig
		if err := loader.Transform(service["depends_on"], &dependencies); err != nil {
			return nil, fmt.Errorf("services.%s.depends_on: %w", name, err)
		}
		all[name] = dependencies
		delete(service, "depends_on")
	}
	return all, nil
}

// checkDependencies finds cycles and undefined services, and visits each service once.
func checkDependencies(p *types.Project) error {
	var path []string
	finished := map[string]bool{} // false while the service is on the path
	var visit func(string) error
	visit = func(name string) error {
		if done, seen := finished[name]; done {
			return nil
		} else if seen {
			return fmt.Errorf("dependency cycle detected: %s -> %s", strings.Join(path[slices.Index(path, name):], " -> "), name)
		}
		finished[name], path = false, append(path, name)
		dependencies := p.Services[name].DependsOn
		for _, other := range slices.Sorted(maps.Keys(dependencies)) {
			if _, disabled := p.DisabledServices[other]; disabled && !dependencies[other].Required {
				continue
			}
			if _, defined := p.Services[other]; !defined {
				return fmt.Errorf("service %q depends on undefined service %q: %w", name, other, errdefs.ErrInvalid)
			}
			if err := visit(other); err != nil {
				return err
			}
		}
		finished[name], path = true, path[:len(path)-1]
		return nil
	}
	for _, name := range p.ServiceNames() {
		if err := visit(name); err != nil {
			return err
		}
	}
	return nil
}
