package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
)

// namesCache is what the name server of this machine was told last; root can read it.
const namesCache = "/run/clusterd-names/names.json"

// namedPlace is one row: a unit on a machine, under a name that it has.
type namedPlace struct {
	name string
	api.Place
}

func nameColumns(full bool) []output.Column[namedPlace] {
	return []output.Column[namedPlace]{
		{Name: "name", Cell: func(p namedPlace) string { return p.name }},
		{Name: "unit", Cell: func(p namedPlace) string { return string(p.Unit) }},
		{Name: "machine", Cell: func(p namedPlace) string {
			if p.Hostname != "" && !full {
				return p.Hostname
			}
			return string(p.Machine)
		}},
		{Name: "address", Cell: func(p namedPlace) string { return p.Address }},
		{Name: "ports", Cell: func(p namedPlace) string {
			var ports []string
			for _, port := range p.Ports {
				ports = append(ports, fmt.Sprintf("%d/%s", port.Number, port.Protocol))
			}
			return strings.Join(ports, ",")
		}},
		{Name: "answered", Cell: func(p namedPlace) string {
			switch {
			case p.LeftOut != "":
				return "no: " + p.LeftOut
			case p.Namesake != "" && !p.Unpublished && len(p.Networks) == 0:
				return "yes, but not by its short name: " + string(p.Namesake) + " is on the same machine"
			case len(p.Networks) > 0 && p.Unpublished:
				return "yes, on " + p.networks()
			case len(p.Networks) > 0:
				return "yes, also on " + p.networks()
			case p.Unpublished:
				return "yes, but it publishes no port"
			}
			return "yes"
		}},
		{Name: "networks", Cell: namedPlace.networks},
	}
}

func (p namedPlace) networks() string {
	return strings.Join(output.Map(p.Networks, func(s api.ServiceAddress) string { return string(s.Network) + " at " + s.Address }), ", ")
}

// NewNames builds the command names.
func NewNames(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "names [NAME]...",
		Short: "Show the addresses that the names of units resolve to",
		Long: `Show which addresses programs get when they look up a unit by its name.

api is the name of api.service and of all instances api@…; 2.api is one instance. Programs
on every machine find it as api.cluster.internal, and containers also as api. The addresses
are those of the machines where it is healthy; ANSWERED says why an address is left out.
Members of an overlay network get the name's address on that network, which ANSWERED shows, too.

Case doesn't matter. A unit with a dot in its name, such as shop.api.service, has a name
only if Name= in [X-Cluster] gives it one.`,
		Example: "  clusterctl names\n  clusterctl names api",
	}
	flags := output.AddTableFlags(cmd, nameColumns, "name", "unit", "machine", "address", "ports", "answered")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for i := range args {
			args[i], _, _ = strings.Cut(strings.ToLower(args[i]), ".") // as in api.cluster.internal and api.service
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		found := []api.NamedUnits{}
		for n, problem := range client.Names(cmd.Context(), api.NamesRequest{Names: args}) {
			if err = problem; err == nil {
				found = append(found, n)
			}
		}
		var since time.Duration
		var old error // says that the result is old
		if api.ExitCode(err) == api.ExitNoAnswer {
			if len(found) > 0 {
				old, err = fmt.Errorf("names: %w", err), nil
			} else if before, age, ok := cachedNames(args); ok {
				found, since, err = before, age, nil
			}
		}
		if err != nil {
			return fmt.Errorf("names: %w", err)
		}
		var rows []namedPlace
		var unknown []error
		for _, n := range found {
			for _, place := range n.Places {
				rows = append(rows, namedPlace{n.Name, place})
			}
			if len(n.Places) == 0 && len(args) > 0 {
				unknown = append(unknown, fmt.Errorf("no unit is called %s; clusterctl names shows all names, and clusterctl network list the aliases on overlay networks", n.Name))
			}
		}
		if err := output.PrintList(p.Stdout, flags.ForTerminal(cmd, p.Stdout, "", "ports", "address", "unit"), nameColumns, rows, found); err != nil {
			return err
		}
		if len(unknown) > 0 {
			return cli.Failure(api.ExitUnknown, "%v", errors.Join(unknown...))
		}
		if doctor.Unasked() {
			p.Note("clusterctl: programs on this machine don't resolve these names; begin /etc/resolv.conf with: nameserver %s", network.NamesNear)
		}
		if old != nil {
			return old
		}
		return p.NoteStale(since)
	}
	return cmd
}

// cachedNames is what this machine's name server still answers while no control machine does.
func cachedNames(names []string) (found []api.NamedUnits, age time.Duration, ok bool) {
	info, err := os.Stat(namesCache)
	if err != nil {
		return nil, 0, false
	}
	data, err := os.ReadFile(namesCache)
	var all []api.NamedUnits
	if err != nil || json.Unmarshal(data, &all) != nil {
		return nil, 0, false
	}
	for _, n := range all {
		if len(names) == 0 && len(n.Places) > 0 || slices.Contains(names, n.Name) {
			found = append(found, n)
		}
	}
	return found, time.Since(info.ModTime()), true
}
