package networkcmd

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [NAME]",
		Aliases: []string{"ls"},
		Short:   "List the overlay networks with their machines, members and names",
		Long: `List the overlay networks, or one of them, in four tables: the networks and their address blocks,
the machines and their subnets, the members, and the names. Problems follow.

A member is in service if one of its names leads to it. The address of a name stays the same, and
leads to the READY instances. With --fields only the first table is printed.
A deployer sees the networks of its own applications.`,
		Example: "  clusterctl network list\n  clusterctl network list shop --output json",
		Args:    oneNetwork(0),
	}
	flags := output.AddTableFlags(cmd, networkColumns, "network", "blocks", "machines", "members", "serving")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		call := overlay.ListCall
		if len(args) > 0 {
			call = rpc.With(call, "name", string(networkOf(args[0])))
		}
		list, err := rpc.Do(cmd.Context(), client, call, api.None{})
		if err != nil {
			return fmt.Errorf("network list: %w", err)
		}
		err = output.PrintList(p.Stdout, flags, networkColumns, list.Networks, list.Networks)
		if err == nil && isTable(flags) && !cmd.Flags().Changed("fields") {
			err = printDetails(p, *flags, list.Networks)
		}
		if err != nil {
			return err
		}
		return p.NoteStale(list.Stale)
	})
	return cmd
}

func networkColumns(bool) []output.Column[overlay.Network] {
	return []output.Column[overlay.Network]{
		{Name: "network", Cell: func(n overlay.Network) string { return string(n.Name) }},
		{Name: "blocks", Cell: func(n overlay.Network) string { return strings.Join(output.Map(n.Blocks, netip.Prefix.String), ",") }},
		{Name: "machines", Cell: func(n overlay.Network) string { return strconv.Itoa(len(n.Machines)) }},
		{Name: "members", Cell: func(n overlay.Network) string { return strconv.Itoa(len(n.Members)) }},
		{Name: "serving", Cell: func(n overlay.Network) string {
			serving := 0
			for _, m := range n.Members {
				if m.InService {
					serving++
				}
			}
			return strconv.Itoa(serving)
		}},
		{Name: "internal", Cell: func(n overlay.Network) string { return yesOrNo(n.Internal) }},
	}
}

func printDetails(p *cli.Program, flags output.TableFlags, networks []overlay.Network) error {
	err := errors.Join(
		printParts(p.Stdout, flags, networks, func(n overlay.Network) []overlay.Machine { return n.Machines }, machineColumns()),
		printParts(p.Stdout, flags, networks, func(n overlay.Network) []overlay.Member { return n.Members }, memberColumns()),
		printParts(p.Stdout, flags, networks, func(n overlay.Network) []overlay.Service { return n.Names }, nameColumns()),
	)
	for _, n := range networks {
		for _, problem := range n.Problems {
			printProblem(p.Stdout, string(n.Name)+": "+problem.Text, problem.Fix)
		}
		for _, note := range n.Notes {
			p.Note("clusterctl: note: %s: %s", n.Name, note)
		}
	}
	return err
}

// printParts prints one table for the parts of all networks, if they have any.
func printParts[T any](w io.Writer, flags output.TableFlags, networks []overlay.Network, parts func(overlay.Network) []T, columns []output.Column[T]) error {
	type row struct {
		network unit.Network
		part    T
	}
	var rows []row
	for _, n := range networks {
		for _, part := range parts(n) {
			rows = append(rows, row{n.Name, part})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	all := []output.Column[row]{{Name: "network", Cell: func(r row) string { return string(r.network) }}}
	for _, c := range columns {
		all = append(all, output.Column[row]{Name: c.Name, Cell: func(r row) string { return c.Cell(r.part) }})
	}
	flags.Output = "wide"
	fmt.Fprintln(w)
	return output.PrintList(w, &flags, func(bool) []output.Column[row] { return all }, rows, nil)
}

func machineColumns() []output.Column[overlay.Machine] {
	return []output.Column[overlay.Machine]{
		{Name: "machine", Cell: func(m overlay.Machine) string { return api.NameOfMachine(m.Machine, m.Hostname) }},
		{Name: "slice", Cell: func(m overlay.Machine) string { return m.MachineSubnet.String() }},
		{Name: "endpoint", Cell: func(m overlay.Machine) string { return ifValid(m.Endpoint) }},
		{Name: "state", Cell: func(m overlay.Machine) string { return m.State }},
	}
}

func memberColumns() []output.Column[overlay.Member] {
	return []output.Column[overlay.Member]{
		{Name: "unit", Cell: func(m overlay.Member) string {
			if name, standsIn := m.Unit.StandsInFor(); standsIn {
				return string(name) + " (stand-in)"
			}
			return string(m.Unit)
		}},
		{Name: "machine", Cell: func(m overlay.Member) string { return output.HostOf(m.On) }},
		{Name: "address", Cell: func(m overlay.Member) string { return ifValid(m.Address) }},
		{Name: "serving", Cell: func(m overlay.Member) string { return yesOrNo(m.InService) }},
		{Name: "why", Cell: func(m overlay.Member) string { return m.Why }},
	}
}

func nameColumns() []output.Column[overlay.Service] {
	return []output.Column[overlay.Service]{
		{Name: "name", Cell: func(s overlay.Service) string { return s.Name }},
		{Name: "address", Cell: func(s overlay.Service) string { return ifValid(s.Address) }},
		{Name: "ready", Cell: func(s overlay.Service) string { return phrase.SomeOf(output.Map(s.Ready, netip.Addr.String)) }},
	}
}

func ifValid[T interface {
	IsValid() bool
	String() string
}](address T) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}

func yesOrNo(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}
