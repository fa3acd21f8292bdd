package composecmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// project is the project that a verb works on.
type project struct {
	*compose.Outline
	name string
	// request converts it, with the profiles of the named services.
	request compose.Request
	prefix  string // of the verb's errors

	watchStarts bool // as in await.Release
}

// open finds the project's files, and checks that they have the named services.
func (c *command) open(cmd *cobra.Command, services ...string) (*project, error) {
	pr, err := c.find(cmd, services)
	if err == nil && len(pr.Files) == 0 {
		return nil, pr.noFile()
	}
	return pr, err
}

// find is open, but a project that has only a name is no error.
func (c *command) find(cmd *cobra.Command, services []string) (*project, error) {
	if err := refuseLacking(cmd); err != nil {
		return nil, err
	}
	if cmd.Parent().Flags().Changed("project-name") && c.given.Name == "" { // an empty variable in a script must not mean production
		return nil, cli.UsageError("%s-p is empty; give a name, or leave it out", cli.ErrorPrefix(cmd))
	}
	r := c.given
	if r.Services = services; r.Query == nil {
		r.Query = &compose.Query{}
	}
	found, err := compose.Read(cmd.Context(), r)
	if err != nil {
		return nil, err
	}
	c.p.WarnEach(found.Warnings)
	o := found.Outline
	r.Query, r.Files, r.EnvFiles, r.Dir = nil, o.Files, o.EnvFiles, o.Dir
	pr := &project{Outline: o, name: found.Name, request: r, prefix: cli.ErrorPrefix(cmd)}
	if len(o.Files) > 0 {
		if err := pr.checkNames(services); err != nil {
			return nil, err
		}
	}
	switch {
	case len(found.Errors) > 0:
		return nil, cli.UsageError("%s", strings.Join(found.Errors, "\n"))
	case pr.name == "":
		return nil, pr.noFile()
	}
	return pr, nil
}

func (pr *project) noFile() error {
	return cli.UsageError("%sthere is no compose.yaml in this directory or above it; go to the project's directory, or name its file: clusterctl compose -f FILE", pr.prefix)
}

func (pr *project) checkNames(services []string) error {
	const shown = 12
	for _, name := range services {
		if pr.service(name) == nil {
			return api.NoSuchUnit.Errorf("%sthe project %s has no service %q; it has %s", pr.prefix, pr.name, name, phrase.FirstOf(pr.serviceNames(), shown))
		}
	}
	return nil
}

func (pr *project) serviceNames() []string {
	return output.Map(pr.Services, func(s compose.Service) string { return s.Name })
}

// service is nil if the project has none of that name.
func (pr *project) service(name string) *compose.Service {
	i, found := slices.BinarySearchFunc(pr.Services, name, func(s compose.Service, name string) int { return strings.Compare(s.Name, name) })
	if !found {
		return nil
	}
	return &pr.Services[i]
}

// chosen returns the named services; without names, those of the chosen profiles.
func (pr *project) chosen() (names []string) {
	for _, s := range pr.Services {
		if named := pr.request.Services; slices.Contains(named, s.Name) || len(named) == 0 && s.Active {
			names = append(names, s.Name)
		}
	}
	return names
}

// withDependencies adds the services that those depend on. Each comes after its dependencies.
func (pr *project) withDependencies(names []string) (all []string) {
	seen := map[string]bool{}
	var add func([]string)
	add = func(names []string) {
		for _, name := range names {
			if s := pr.service(name); s != nil && s.Active && !seen[name] {
				seen[name] = true
				add(s.DependsOn)
				all = append(all, name)
			}
		}
	}
	add(names)
	return all
}
