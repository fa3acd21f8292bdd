package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func joinCommand(o *options, stdout io.Writer) *cobra.Command {
	var replace, yes bool
	cmd := &cobra.Command{
		Use:   "join TOKEN",
		Short: "bring this machine into a cluster",
		Long: `join brings this machine into a cluster. Get the token on a control machine, with
clusterctl token create. Start clusterd afterwards.

A machine that was removed from its cluster joins again in the same way, and so does a
clone once it has a machine id of its own. If it had data of etcd, that is kept in the
data directory as etcd.removed.

A machine with a new disk takes its old place with --replace.

On a machine whose certificate has expired, because it was off for months, join renews
the certificate. The machine keeps its identity, units and volumes.`,
		Example: "  clusterd join TOKEN && systemctl enable --now clusterd",
		Args:    usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "first remove the silent machine that has this machine's id, or else its host name")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask before --replace")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		token, err := pki.ParseToken(args[0])
		if err != nil {
			return usageError{fmt.Errorf("join: %w", err)}
		}
		if id := node.OutOfTime(c.DataDir, token, time.Now()); id != nil {
			joined, err := node.RenewWithToken(cmd.Context(), c.DataDir, id, token)
			if err != nil {
				return fmt.Errorf("join: %w", withoutVerb(err))
			}
			done := "joined cluster %s again as %s, with a new certificate\n"
			if joined.Renewed {
				done = "certificate renewed; this machine stays in cluster %s as %s, with its units and volumes\n"
			}
			fmt.Fprintf(stdout, done+"  if clusterd is off: systemctl enable --now clusterd\n", id.Cluster, id.Machine.Short())
			return nil
		}
		ask := func() error {
			fmt.Fprintf(stdout, "If a silent machine has this machine's id, or else the name %s, it will be removed from the cluster.\n"+
				"Its volumes are then given up: their units start with empty ones. Its metadata, cordon and drain hold for this one.\n", node.Hostname())
			return agreed(cmd.Context(), stdout, yes)
		}
		id, joined, err := node.JoinCluster(cmd.Context(), c.Config, token, replace, ask)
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
			fmt.Fprintf(stdout, "  a silent machine is called %s, too; if that was this one: clusterctl machine remove %s\n", node.Hostname(), joined.Namesake)
		}
		noteMissingUnits(stdout, unitPath)
		return nil
	}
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
