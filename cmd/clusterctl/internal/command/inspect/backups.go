package inspect

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// askCoverage returns nil after a failure, which is among the cluster's problems.
func askCoverage(ctx context.Context, client *api.Client) *api.BackupCoverage {
	list, _ := client.DataProblems(ctx, "")
	return list.Coverage
}

// backupLines say how old the newest backups are, and what has none. c may be nil.
func backupLines(c *api.BackupCoverage, now time.Time) (text string) {
	if c == nil {
		return ""
	}
	age := func(at time.Time) string { return phrase.Age(max(0, now.Sub(at))) + " old" }
	var has, lacks []string
	switch {
	case c.Volumes == 1:
		has = append(has, "1 volume, "+age(c.Oldest))
	case c.Volumes > 1:
		has = append(has, output.Plural(c.Volumes, "volume", "volumes")+", up to "+age(c.Oldest))
	}
	if c.Store.IsZero() {
		lacks = append(lacks, "the cluster store")
	} else {
		has = append(has, "the cluster store, "+age(c.Store))
	}
	if len(c.Without) > 0 {
		lacks = append(lacks, strings.Map(phrase.Printable, phrase.SomeOf(c.Without)))
	}
	if len(has) > 0 {
		text += "    Backups: " + strings.Join(has, "; ") + "\n"
	}
	if len(lacks) > 0 {
		text += "  No backup: " + strings.Join(lacks, "; ") + "\n"
	}
	return text
}
