package main

import (
	"fmt"
	"io"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

func findCommand(o *options, stdout io.Writer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "find ADDRESS...",
		Short: "say where the cluster is, when all addresses have changed",
		Long: `find tells this machine the address of a control machine, or of any other that is in
the cluster. It is for when every address that this machine knows has changed; as
long as one of them answers, it finds the cluster by itself. Stop clusterd here first.

No unit stops by it.`,
		Example: "  systemctl stop clusterd && clusterd find 10.0.0.5 && systemctl start clusterd",
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		if len(args) == 0 {
			return usageError{fmt.Errorf("no address given; use it as: %s", cmd.UseLine())}
		}
		if err := find(c.Config, args); err != nil {
			return fmt.Errorf("find: %w", err)
		}
		fmt.Fprintln(stdout, "this machine will look there; start it: systemctl start clusterd")
		return nil
	}
	return cmd
}

// find makes this machine first gossip with the machines at some addresses.
func find(c node.Config, addresses []string) error {
	var peers []string
	for _, a := range addresses {
		ip, err := netip.ParseAddr(a)
		if err != nil {
			return usageError{fmt.Errorf("%q is not an IP address; clusterctl list-machines on a control machine shows those in use", a)}
		}
		peers = append(peers, node.HostPort(ip.String(), c.GossipPort))
	}
	id, err := node.Stopped(c)
	if err != nil {
		return err
	}
	id.Gossip = append(peers, id.Gossip...)
	return node.WriteIdentity(c.DataDir, id)
}
