package volumecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// warnOfPartialRestore warns if a restore would give a unit volumes of different instants.
func warnOfPartialRestore(ctx context.Context, p *cli.Program, client *api.Client, names []string, source string) {
	list, _ := client.Volumes(ctx) // the restore reports a cluster that does not answer
	users := map[unit.Name]bool{}
	for _, v := range list.Volumes {
		for _, u := range v.Units {
			users[u] = users[u] || slices.Contains(names, v.Name)
		}
	}
	var others []string
	for _, v := range list.Volumes {
		if v.Replication != nil && !slices.Contains(names, v.Name) && slices.ContainsFunc(v.Units, func(u unit.Name) bool { return users[u] }) {
			others = append(others, v.Name)
		}
	}
	if len(others) > 0 {
		p.Warn("this restore leaves out " + strings.Join(others, ", ") + ", which the same unit has used; if its volumes must match, as a database's do, restore them all with " + source)
	}
}
