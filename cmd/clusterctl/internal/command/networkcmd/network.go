package networkcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewNetwork builds the command network.
func NewNetwork(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:   "network",
		Short: "List the overlay networks, and check their tunnels",
		Long: `List the overlay networks, and check their tunnels.

A network is a .network file next to the unit files: apply makes it, and destroy removes it.
With Driver=overlay it spans machines. Other networks are bridges on one machine, and are not shown.`,
		Example: "  clusterctl network list",
	})
	cmd.AddCommand(newList(p), newCheck(p))
	return cmd
}

// networkOf reads the name of a network, with or without .network, or of its unit.
func networkOf(arg string) unit.Network {
	if n, ok := unit.Name(arg).Network(); ok {
		return n
	}
	return unit.Network(strings.TrimSuffix(arg, ".network") + ".network")
}

func oneNetwork(least int) cobra.PositionalArgs {
	return cli.ArgsBetween(least, 1, func(given int) string {
		if given == 0 {
			return "no network given"
		}
		return fmt.Sprintf("%d networks given, but it takes one", given)
	})
}

// isTable reports whether the output is for people.
func isTable(flags *output.TableFlags) bool { return flags.Output == "table" || flags.Output == "wide" }

// printProblem prints a problem below a table, where its sentences are not cut.
func printProblem(w io.Writer, text, fix string) {
	fmt.Fprintf(w, "\n%s\n", strings.Map(phrase.Printable, text))
	if fix != "" {
		fmt.Fprintf(w, "  fix: %s\n", strings.Map(phrase.Printable, fix))
	}
}
