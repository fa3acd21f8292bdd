package workflow

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// readCluster asks for what the cluster has of the files' units.
func readCluster(
	ctx context.Context, client *api.Client, files []deploy.File, members func() (api.Units, error),
) (c deploy.Cluster, err error) {
	list, err := members()
	if err != nil {
		return c, err
	}
	c.Members = list.Units
	c.Texts = map[unit.Hash][]byte{}
	names := output.Map(files, func(f deploy.File) unit.Name { return f.Name })
	c.Units, err = lookUpBesides(ctx, client, names, c.Members)
	if err != nil {
		return c, err
	}
	var globs []string
	for _, name := range names {
		if name.IsTemplate() && c.Units[name].Known {
			globs = append(globs, cli.QuoteGlob(name.InstanceOf("?*")))
		}
	}
	if len(globs) > 0 {
		list, err := client.Units(ctx, globs...)
		if err != nil {
			return c, err
		}
		c.Instances = list.Units
	}
	for _, hash := range c.Replaced(files) {
		c.Texts[hash], err = client.File(ctx, hash)
		if err != nil {
			return c, err
		}
	}
	return c, nil
}

// lookUpBesides is [cli.Lookup], but does not ask again for units that were just read. Of an application
// that exists, those are nearly all.
func lookUpBesides(
	ctx context.Context, client *api.Client, names []unit.Name, read []api.Unit,
) (map[unit.Name]api.Unit, error) {
	index := make(map[unit.Name]int, len(read))
	for i, u := range read {
		index[u.Name] = i
	}
	found, err := cli.Lookup(ctx, client, slices.DeleteFunc(slices.Clone(names), func(name unit.Name) bool {
		_, known := index[name]
		return known
	}))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if i, known := index[name]; known {
			found[name] = read[i]
		}
	}
	return found, nil
}
