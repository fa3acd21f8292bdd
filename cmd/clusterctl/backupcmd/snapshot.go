package backupcmd

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/snapshot"
)

func NewSnapshot(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot FILE",
		Short: "Save the state of the cluster, to look at it later with --snapshot",
		Long: `Save the present state of the cluster to a file: machines, units with their files, and
where they are.

With --snapshot FILE, read-only commands answer from that file, on any machine and without
a cluster. The file has no tokens and no secrets, but everything that is in unit files.
It can't restore a cluster: use clusterctl backup for that.`,
		Example: `  clusterctl snapshot friday.snapshot
  clusterctl simulate --lose m2 --snapshot friday.snapshot
  clusterctl explain web --snapshot friday.snapshot`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.UsageError("snapshot: %d files given; usage: %s", len(args), cmd.UseLine())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := save(cmd.Context(), p, args[0])
			if err != nil {
				return fmt.Errorf("snapshot %s: %w", args[0], err)
			}
			out := p.Stdout
			if cli.IsSpecialFile(args[0]) {
				out = p.Stderr // the file may be standard output
			}
			_, err = fmt.Fprintf(out, "Cluster %s saved in %s, with %d records\n", c.ID, args[0], len(c.Records))
			return err
		},
	}
}

// save writes the cluster to a file.
func save(ctx context.Context, p *cli.Program, name string) (c snapshot.Cluster, err error) {
	client, err := p.Client()
	if err != nil {
		return c, err
	}
	return c, p.WriteFile(ctx, name, func(file *os.File) error {
		if err := client.Snapshot(ctx, file); err != nil {
			return err
		}
		if _, err := file.Seek(0, 0); err != nil {
			return err
		}
		c, err = snapshot.Read(file)
		return err
	})
}
