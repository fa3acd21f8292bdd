package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/api"
)

func initCommand(o *options, stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use:   "init",
		Short: "make a new cluster with this machine as its first",
		Long: `init makes a cluster with this machine as its first. It writes the cluster's
identity, its certificate authorities and this machine's credentials into the data
directory. Start clusterd afterwards.`,
		Example: "  clusterd init --address 10.0.0.1 && systemctl enable --now clusterd",
		Args:    usage(cobra.NoArgs),
		RunE: o.configured(func(cmd *cobra.Command, c *sourced, _ []string) error {
			id, err := identity.Init(c.Config, time.Now())
			if err != nil {
				return fmt.Errorf("init: %w", err)
			}
			fmt.Fprintf(stdout, `cluster %s made; this machine is %s at %s
  start it:             systemctl enable --now clusterd
  let a machine in:     clusterctl token create
  give somebody access: clusterd operator NAME --role ROLE
`, id.Cluster, id.Machine.Short(), id.Address)
			noteMissingUnits(stdout, unitPath)
			return nil
		}),
	}
}

func joinCommand(o *options, stdout io.Writer) *cobra.Command {
	var replace, yes bool
	cmd := &cobra.Command{
		Use:   "join TOKEN",
		Short: "bring this machine into a cluster",
		Long: `join brings this machine into a cluster. Get the token on a control machine, with
clusterctl token create. Start clusterd afterwards. If TOKEN is -, it is read from
standard input, where other users can't see it.

A machine that was removed from its cluster joins again in the same way, and so does a
clone once it has a machine id of its own. If it had etcd data, that data is kept in the
data directory as etcd.removed.

A machine with a new disk takes its old place with --replace.

On a machine that was off until its certificate expired, or while the cluster's keys were replaced,
join renews the certificate. The machine keeps its identity, units and volumes.`,
		Example: "  clusterd join TOKEN && systemctl enable --now clusterd",
		Args:    usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "first remove the unresponsive machine that has this machine's id, or else its host name")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask before --replace")
	cmd.RunE = o.configured(func(cmd *cobra.Command, c *sourced, args []string) error {
		token, err := identity.ReadToken(cmd.Context(), args[0], cmd.InOrStdin())
		if err != nil {
			return usageError{fmt.Errorf("join: %w", err)}
		}
		switch done, err := identity.JoinAgain(cmd.Context(), c.Config, token); {
		case err != nil:
			return fmt.Errorf("join: %w", withoutVerb(err))
		case done != "":
			fmt.Fprintf(stdout, "%s\n  if clusterd is off: systemctl enable --now clusterd\n", done)
			return nil
		}
		ask := func() error {
			fmt.Fprintf(stdout, "If an unresponsive machine has this machine's id, or else the name %s, it will be removed from the cluster.\n"+
				"Its volumes are then lost: their units start with empty ones. This machine inherits its metadata, cordon and drain.\n", identity.Hostname())
			return agreed(cmd.Context(), stdout, yes)
		}
		id, joined, err := identity.Join(cmd.Context(), c.Config, token, replace, ask)
		if err != nil {
			return fmt.Errorf("join: %w", withoutVerb(err))
		}
		fmt.Fprintf(stdout, "joined cluster %s as %s at %s\n  start it: systemctl enable --now clusterd\n", id.Cluster, id.Machine.Short(), id.Address)
		switch {
		case joined.Replaced != "":
			fmt.Fprintf(stdout, "  it takes the place of the former %s\n", joined.Replaced.Short())
		case replace:
			fmt.Fprintln(stdout, "  no machine was replaced; if a former one is still listed: clusterctl machine remove")
		case joined.Namesake != "":
			fmt.Fprintf(stdout, "  an unresponsive machine is also called %s; if that was this machine: clusterctl machine remove %s\n", identity.Hostname(), joined.Namesake)
		}
		noteMissingUnits(stdout, unitPath)
		return nil
	})
	return cmd
}

// withoutVerb drops the verb that a control machine's answer begins with.
func withoutVerb(err error) error {
	var answer *api.Problem
	if !errors.As(err, &answer) {
		return err
	}
	bare := *answer
	bare.Message = strings.TrimPrefix(answer.Message, "join: ")
	return &bare
}

func findCommand(o *options, stdout io.Writer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "find ADDRESS...",
		Short: "set the cluster's address, when all addresses have changed",
		Long: `find tells this machine the address of a control machine, or of any other that is in
the cluster. It is for when every address that this machine knows has changed; as
long as one of them answers, it finds the cluster by itself. Stop clusterd here first.

No unit stops.`,
		Example: "  systemctl stop clusterd && clusterd find 10.0.0.5 && systemctl start clusterd",
	}
	cmd.RunE = o.configured(func(cmd *cobra.Command, c *sourced, args []string) error {
		if len(args) == 0 {
			return usageError{fmt.Errorf("no address given; usage: %s", cmd.UseLine())}
		}
		if err := find(c.Config, args); err != nil {
			return fmt.Errorf("find: %w", err)
		}
		fmt.Fprintln(stdout, "this machine will look for the cluster there; start it: systemctl start clusterd")
		return nil
	})
	return cmd
}

// find makes this machine first gossip with the machines at some addresses.
func find(c config.Config, addresses []string) error {
	var peers []string
	for _, a := range addresses {
		ip, err := netip.ParseAddr(a)
		if err != nil {
			return usageError{fmt.Errorf("%q is not an IP address; clusterctl list-machines on a control machine shows those in use", a)}
		}
		peers = append(peers, net.JoinHostPort(ip.String(), strconv.Itoa(c.GossipPort)))
	}
	id, err := identity.ReadStopped(c)
	if err != nil {
		return err
	}
	id.Gossip = append(peers, id.Gossip...)
	return identity.Write(c.DataDir, id)
}

// unitPath is where systemd looks for the units that are installed with programs.
var unitPath = []string{"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// noteMissingUnits names what `go install` leaves out, before systemctl complains about it.
func noteMissingUnits(w io.Writer, unitPath []string) {
	for _, dir := range unitPath {
		if _, err := os.Stat(filepath.Join(dir, "clusterd.service")); err == nil {
			return
		}
	}
	fmt.Fprintln(w, "  before that:          systemd has no clusterd.service here; install the package, or run make install in the source")
}
