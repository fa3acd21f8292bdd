package composecmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/publish"
)

func (c *command) newPort() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "port SERVICE PORT",
		Short:   "Print the machine's address and port that lead to a port of a service",
		Example: "  clusterctl compose port web 80",
		Args:    cli.ArgsBetween(2, 2, func(int) string { return "give a service and its port" }),
	}
	index := cmd.Flags().Int("index", 0, "the replica with this number (default: the first that runs)")
	protocol := cmd.Flags().String("protocol", "tcp", "tcp or udp")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		inside, err := strconv.ParseUint(args[1], 10, 16)
		if err != nil {
			return cli.UsageError("compose port: %q is not a port; give its number in the container, and --protocol for udp", args[1])
		}
		d, running, err := c.findRunning(cmd, args[0], *index)
		if err != nil {
			return err
		}
		file, err := d.fileOf(cmd.Context(), running[0])
		if err != nil {
			return err
		}
		all, err := d.publishers(cmd.Context(), running[0], file)
		for _, p := range all {
			if p.TargetPort == int(inside) && strings.EqualFold(p.Protocol, *protocol) {
				c.p.Answer(portResult{Address: p.URL, Port: p.PublishedPort})
				_, err := fmt.Fprintln(c.p.Stdout, p.outside())
				return err
			}
		}
		return cmp.Or(err, cli.Failure(api.ExitFailed, "compose port: the service %s does not publish %d/%s; add it to its ports", args[0], inside, *protocol))
	}
	return cmd
}

// fileOf returns a replica's unit as systemd gets it.
func (d *deployed) fileOf(ctx context.Context, r replica) (*unit.File, error) {
	text, err := d.client.File(ctx, r.Hash)
	if err != nil {
		return nil, fmt.Errorf("%sservice %s: %w", d.prefix, r.service, err)
	}
	loaded, err := container.Load(r.Name, text)
	if err != nil {
		return nil, fmt.Errorf("%sservice %s: %w", d.prefix, r.service, err)
	}
	return loaded.File, nil
}

// publisher is a published port, with the names of docker's JSON.
type publisher struct {
	URL                       string
	TargetPort, PublishedPort int
	Protocol                  string
}

func (p publisher) outside() string { return net.JoinHostPort(p.URL, strconv.Itoa(p.PublishedPort)) }

// publishers returns the ports of a running replica. Its machine is asked only if it has chosen some.
// With an error, the fixed ones are still returned.
func (d *deployed) publishers(ctx context.Context, r replica, file *unit.File) (all []publisher, _ error) {
	add := func(address string, outside, inside int, protocol string) {
		if address == "" || net.ParseIP(address).IsUnspecified() { // the caller is on another computer
			address = r.on.Address
		}
		all = append(all, publisher{address, inside, outside, protocol})
	}
	fixed := true
	for _, text := range file.RunFlags("publish") {
		p, err := publish.Parse(text)
		if err != nil || p.First == 0 || p.Last-p.First != p.InsideLast-p.Inside {
			fixed = false
			continue
		}
		for i := range int(p.Last-p.First) + 1 {
			add(p.Address, int(p.First)+i, int(p.Inside)+i, p.Protocol)
		}
	}
	if fixed {
		return all, nil
	}
	answer, err := rpc.Do(ctx, d.client, rpc.With(rpc.At(unitcalls.PortsCall, string(r.Name)), "machine",
		string(r.on.Machine)), api.None{})
	if err != nil {
		return all, fmt.Errorf("%sthe ports that were chosen for %s are not known: %w", d.prefix, r.service, err)
	}
	all = nil
	for _, p := range answer.Ports {
		add(p.Address, int(p.Port), int(p.Inside), p.Protocol)
	}
	return slices.Compact(all), nil
}

// summarizePorts writes ports as docker ps does, with neighbours as a range.
func summarizePorts(all []publisher) string {
	var parts []string
	for len(all) > 0 {
		p, n := all[0], 1
		for n < len(all) && all[n] == (publisher{p.URL, p.TargetPort + n, p.PublishedPort + n, p.Protocol}) {
			n++
		}
		text := fmt.Sprintf("%s->%d", p.outside(), p.TargetPort)
		if n > 1 {
			text = fmt.Sprintf("%s-%d->%d-%d", p.outside(), all[n-1].PublishedPort, p.TargetPort, all[n-1].TargetPort)
		}
		parts, all = append(parts, text+"/"+p.Protocol), all[n:]
	}
	return strings.Join(parts, ", ")
}
