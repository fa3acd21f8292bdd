package unitcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

func NewHistory(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history UNIT",
		Short: "List the versions of a unit: what changed, when, by whom and why",
		Long: `List the versions of a unit, the newest first. A version is the unit's text with the
files that come with it, the digests of its images and the revisions of its secrets.`,
		Example: `  clusterctl history web
  clusterctl diff web.service@3
  clusterctl rollback web 3`,
		Args: cli.OneUnit,
	}
	table := output.AddTableFlags(cmd, versionColumns, "version", "since", "who", "changed", "why")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		name, err := cli.ParseName(args[0])
		if err != nil {
			return cli.UsageError("history: %v", err)
		}
		h, err := history(cmd.Context(), client, "history", name)
		if err != nil {
			return err
		}
		return output.PrintList(p.Stdout, table, versionColumns, h.Versions, h)
	})
	return cmd
}

func versionColumns(full bool) []output.Column[api.UnitVersion] {
	return []output.Column[api.UnitVersion]{
		{Name: "version", Cell: func(v api.UnitVersion) string {
			text := fmt.Sprint(v.Number)
			switch {
			case v.Present:
				text += " (present)"
			case v.Failed != "":
				text += " (failed)"
			case v.Lost:
				text += " (lost)"
			}
			return text
		}},
		{Name: "since", Cell: func(v api.UnitVersion) string {
			if v.Since.IsZero() {
				return ""
			}
			return v.Since.Local().Format(time.DateTime)
		}},
		{Name: "who", Cell: func(v api.UnitVersion) string { return v.Who }},
		{Name: "changed", Cell: func(v api.UnitVersion) string { return strings.Join(v.Changed, ", ") }},
		{Name: "why", Cell: func(v api.UnitVersion) string { return v.Why }},
		{Name: "hash", Cell: func(v api.UnitVersion) string { return output.ShortHash(v.Hash, full) }},
		{Name: "images", Cell: func(v api.UnitVersion) string {
			var all []string
			for _, name := range both(v.Images, nil) {
				digest := v.Images[name]
				if !full {
					digest = shortDigest(digest)
				}
				all = append(all, name+"@"+digest)
			}
			return strings.Join(all, ", ")
		}},
	}
}

// shortDigest is enough of an image's digest to tell it from others.
func shortDigest(digest string) string {
	const algorithm = "sha256:"
	if rest, ok := strings.CutPrefix(digest, algorithm); ok {
		return algorithm + rest[:min(len(rest), 12)]
	}
	return digest
}
