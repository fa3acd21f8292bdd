package accesscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// serialDigitsShown is how much of a serial number a terminal shows unasked. --serial takes a prefix.
const serialDigitsShown = 8

// withSerials returns the flags and rows of a list for a terminal, which also gets the serial numbers.
func withSerials(
	cmd *cobra.Command, flags output.TableFlags, rows []api.Operator,
) (*output.TableFlags, []api.Operator) {
	if cmd.Flags().Changed("fields") || flags.Output != "table" {
		return &flags, rows
	}
	flags.Fields = slices.Insert(slices.Clone(flags.Fields), slices.Index(flags.Fields, "made-by"), "serial")
	return &flags, output.Map(rows, func(o api.Operator) api.Operator {
		if !flags.Full {
			o.Serial = o.Serial[:min(len(o.Serial), serialDigitsShown)]
		}
		return o
	})
}

// revokeSerial revokes one certificate of the one person in names.
func revokeSerial(ctx context.Context, p *cli.Program, client *api.Client, names []string, serial string) error {
	switch {
	case len(names) != 1:
		return cli.UsageError("operator revoke: --serial is for one certificate; give one name")
	case strings.Trim(serial, "./") == "": // as from an unset variable, which must not revoke the whole name
		return cli.UsageError("operator revoke: --serial has no number; see clusterctl operator list --output wide")
	}
	name := names[0]
	done, err := rpc.Do(ctx, client, rpc.At(accesscalls.RevokeCall, name, serial), api.None{})
	if err != nil {
		return fmt.Errorf("operator revoke %s: %w", name, err)
	}
	p.Report.Changed(cli.Change{Kind: "operator", Name: name, Action: "revoke"})
	p.Report.Set(serialResult{Serial: done.Serial, Left: done.Left})
	fmt.Fprintf(p.Stdout, "Certificate %s of %s revoked; %s left\n", done.Serial, name,
		output.Plural(done.Left, "valid certificate is", "valid certificates are"))
	p.NoteAll(done.Notes)
	return nil
}

type serialResult struct {
	cli.Facts
	Serial string `json:"serial"`
	Left   int    `json:"left"`
}
