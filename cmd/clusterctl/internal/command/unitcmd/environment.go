package unitcmd

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// chooseSet checks apply's flags for an environment, and returns the set without its files.
// given is the value of --set.
func chooseSet(p *cli.Program, cmd *cobra.Command, env *unitfile.Environment, selection *Selection, given string, args []string) (deploy.Set, error) {
	if selection != nil {
		env.Compose = unitfile.Compose{Request: selection.Request, Only: selection.Services}
		return deploy.Set{}, nil
	}
	if err := env.Check(p, cmd, given, args); err != nil {
		return deploy.Set{}, err
	}
	switch {
	case env.As != "" && given != "" && given != env.As:
		return deploy.Set{}, cli.UsageError("apply: --as names the application, too; take --set out")
	case env.Compose.IsFound(): // the project says
		return deploy.Set{}, nil
	case env.As != "" && !slices.ContainsFunc(args, unitdir.IsDirectory):
		return deploy.Set{}, cli.UsageError("apply: --as replaces a whole application, so single files would remove its other units; give the directory")
	case env.As != "":
		return deploy.Set{Name: env.As, Renamed: true, Named: given != ""}, nil
	}
	name, err := setName(given, args)
	return deploy.Set{Name: name, Named: given != ""}, err
}

// locate makes an error about a unit name the user's file.
func (a *application) locate(err error) error {
	if err == nil {
		return nil
	}
	return a.env.Locate(err, a.sourcesByName())
}

func (a *application) sourcesByName() map[unit.Name]unitfile.Source {
	byName := map[unit.Name]unitfile.Source{}
	for _, d := range a.sources {
		byName[d.Name] = d
	}
	return byName
}
