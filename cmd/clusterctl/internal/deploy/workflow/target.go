package workflow

import (
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// ChooseTarget returns the application that the arguments are deployed as, for [Options.Target]. env has
// found their compose files already. given is the name that the user chose; empty: none.
func ChooseTarget(env *unitfile.Environment, given string, args []string) (deploy.Set, error) {
	switch {
	case env.As != "" && given != "" && given != env.As:
		return deploy.Set{}, cli.UsageError("apply: --as names the application, too; take --set out")
	case env.Compose.IsFound(): // the project has the name
		return deploy.Set{Named: given != ""}, nil
	case env.As != "" && !slices.ContainsFunc(args, unitdir.IsDirectory):
		return deploy.Set{}, cli.UsageError("apply: --as replaces a whole application, so single files would remove its other units; give the directory")
	case env.As != "":
		return deploy.Set{Name: env.As, Renamed: true, Named: given != ""}, nil
	}
	name, err := setName(given, args)
	return deploy.Set{Name: name, Named: given != ""}, err
}

// setName returns the application that the units of a directory belong to; empty if only
// files are given.
func setName(given string, args []string) (string, error) {
	if given != "" {
		if api.CheckSetName(given) != nil || len(given) > api.SetNameMax {
			return "", cli.UsageError("apply: --set=%q can't be a name; write one word, %d letters at most", given, api.SetNameMax)
		}
		return given, nil
	}
	var name string
	for _, arg := range args {
		if !unitdir.IsDirectory(arg) {
			continue
		}
		dir, err := filepath.Abs(arg)
		if err != nil {
			return "", cli.UsageError("apply %s: %v", arg, err)
		}
		base := filepath.Base(dir)
		if name != "" && name != base {
			return "", cli.UsageError("apply: %s and %s are two directories; apply them one by one, put both into one application with --set NAME, or read the second as an overlay with --as NAME", name, base)
		}
		if name = base; api.CheckSetName(name) != nil || name == "/" {
			return "", cli.UsageError("apply %s: its units are kept as an application, which can't be called %q; give them another name: --set NAME", arg, name)
		}
	}
	return name, nil
}
