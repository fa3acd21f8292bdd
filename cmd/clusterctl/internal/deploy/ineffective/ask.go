package ineffective

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Ask returns what [Find] needs to know for some files. given are all units of the command, and
// client is nil without a cluster.
//
// A call that fails leaves its part unknown. The command's own calls report a cluster that does not
// answer, and a deployer may not list the machines.
func Ask(ctx context.Context, client *api.Client, files []deploy.File, given []unit.Name) Known {
	known := Known{Units: slices.Clone(given), Paths: existingArguments(files)}
	if client == nil {
		return known
	}
	globs, needsKeys := questions(files, given)
	if len(globs) > 0 {
		list, err := client.Units(ctx, globs...)
		known.HasCluster = err == nil
		for _, u := range list.Units {
			known.Units = append(known.Units, u.Name)
		}
	}
	if needsKeys {
		list, _ := client.MachinesUncounted(ctx)
		known.Keys = keysOf(list.Machines)
	}
	return known
}

// globsMax keeps the request short. With more open questions, all units are listed.
const globsMax = 50

// questions returns the patterns of the cluster's units that the files may mean, and whether they
// name metadata keys. A large cluster has too many units to list them all for a typo, so only those
// with the right first letter are asked for.
func questions(files []deploy.File, given []unit.Name) (_ []string, needsKeys bool) {
	globs := map[string]bool{}
	for _, source := range files {
		f, ok := parse(source)
		if !ok {
			continue
		}
		needsKeys = needsKeys || f.namesKeys()
		for _, d := range f.dependencies() {
			if d.Unit.Type() != "target" && !slices.Contains(given, d.Unit) {
				globs[cli.QuoteGlob(d.Unit[:1])+"*"] = true
			}
		}
		for _, pattern := range f.unmatchedConflicts(given) {
			globs[pattern] = true
			if 'a' <= pattern[0] && pattern[0] <= 'z' {
				globs[pattern[:1]+"*"] = true
			}
		}
	}
	if len(globs) > globsMax {
		return []string{"*"}, needsKeys
	}
	return slices.Sorted(maps.Keys(globs)), needsKeys
}

// namesKeys reports whether the file names a metadata key that machines may lack.
func (f file) namesKeys() bool {
	keys := slices.Clone(f.options.Spread)
	for _, wish := range f.options.Prefer {
		keys = append(keys, wish.Key)
	}
	return slices.ContainsFunc(keys, func(key string) bool { return key != "hostname" })
}

// keysOf returns the keys that placement can see; nil without machines.
func keysOf(machines []api.Machine) []string {
	keys := map[string]string{}
	for _, m := range machines {
		selectable := registry.Selectable(&registry.Machine{Metadata: m.Metadata, Facts: m.Facts}, nil)
		maps.Copy(keys, registry.WithControl(selectable, true))
	}
	return slices.Sorted(maps.Keys(keys))
}
