package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// offerRestoreOfAll names one command in place of several, as after the loss of a site.
func offerRestoreOfAll(ctx context.Context, p *cli.Program, client *api.Client, all []attention.Problem) {
	if !slices.ContainsFunc(all, func(t attention.Problem) bool { return t.Restores }) {
		return
	}
	data, _ := client.DataProblems(ctx, "") // without it, each problem still has its own command
	if needsRestoreOfAll(data) {
		fmt.Fprintln(p.Stdout, "\nAll volumes with backups lack their data; to restore them at once: clusterctl restore --all")
	}
}

// needsRestoreOfAll is false if one command is enough anyway, or if intact data would go back in time.
func needsRestoreOfAll(data api.DataProblems) bool {
	commands, missing := map[string]bool{}, []string{}
	for _, c := range data.Copies {
		if c.Restores {
			commands[c.Next] = true
			missing = append(missing, strings.Split(c.Volume, ", ")...)
		}
	}
	isIntact := func(b api.BackupStatus) bool { return !slices.Contains(missing, b.Volume) }
	return len(commands) > 1 && !slices.ContainsFunc(data.Backups, isIntact)
}
