package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/pki"
)

func operatorCommand(o *options, stdout, stderr io.Writer) *cobra.Command {
	var want identity.Operator
	var role string
	var days int
	cmd := &cobra.Command{
		Use:   "operator NAME",
		Short: "make a certificate for remote access to the cluster",
		Long: `operator writes NAME.crt, NAME.key and NAME-ca.crt into the current directory. With them
clusterctl works from any computer, until the certificate expires (--days) or until
clusterctl operator revoke NAME. The journal names NAME for each change. Only a control
machine can make them.

To renew a certificate, run the command again: a known name keeps its role and its applications,
unless you give others. Files of a certificate that ends soon, has ended or was revoked are
replaced.

  viewer    reads everything but secrets, and changes nothing
  operator  also changes units, with secrets and volumes, and cordons and drains machines
  admin     also decides which machines and people belong to the cluster, and takes backups
  deployer  runs confined containers in the applications that --set names, and sees no other units;
            for CI, see clusterctl help ci

A unit may run any program as any user. So an operator has root access to the machines.`,
		Example: `  clusterd operator ada --role operator
  clusterd operator prometheus --role viewer --days 90
  clusterd operator ci --role deployer --set shop --set shop-staging`,
		Args: usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().StringVar(&role, "role", "", "what NAME may do: viewer, operator, admin or deployer (default: its present role; a new name has none)")
	cmd.Flags().StringSliceVar(&want.Sets, "set", nil, "an application in which a deployer has rights; may be repeated")
	cmd.Flags().IntVar(&days, "days", int(pki.Validity/(24*time.Hour)), "how many days the certificate is valid")
	cmd.RunE = o.configured(func(cmd *cobra.Command, c *sourced, args []string) error {
		want.Name = args[0]
		want.Role = pki.Role(role)
		want.Lifetime = time.Duration(days) * 24 * time.Hour
		if cmd.Flags().Changed("role") && role == "" {
			return usageError{errors.New("operator: --role is empty; use viewer, operator, admin or deployer")}
		}
		if err := want.CheckGiven(); err != nil {
			return usageError{fmt.Errorf("operator: %w", err)}
		}
		return makeOperator(cmd.Context(), c, want, stdout, stderr)
	})
	return cmd
}

// makeOperator issues a certificate. The role and the sets of want are empty unless the user has given them.
func makeOperator(ctx context.Context, c *sourced, want identity.Operator, stdout, stderr io.Writer) error {
	id, err := identity.Read(c.DataDir)
	if err != nil {
		return fmt.Errorf("operator: %w", err)
	}
	authority := identity.PKI(c.DataDir)
	if !authority.Has(pki.CAKey) {
		return fmt.Errorf("operator: %w", identity.ErrNotControl)
	}
	here := pki.Dir{Path: "."}
	want.Cluster = id.Cluster
	history := identity.AskHistory(ctx, c.Socket(), here, want)
	if id.IsNewCluster(c.EtcdDir()) {
		history.Err = nil
	}
	want, isKept := history.Complete(want)
	if want.Role == "" {
		return usageError{fmt.Errorf("operator %s: no role is known for this name; add --role viewer, operator, admin or deployer", want.Name)}
	}
	if err := want.Check(); err != nil {
		return usageError{fmt.Errorf("operator: %w", err)}
	}
	now := history.NotBefore(time.Now())
	want.Replaces = history.MayReplace(authority, now)
	cert, err := identity.WriteOperator(authority, here, want, now)
	if err != nil {
		return fmt.Errorf("operator: %w", err)
	}
	if err := identity.RegisterOperator(ctx, c.Socket(), cert); err != nil {
		fmt.Fprintf(stderr, "clusterd: note: clusterctl operator list shows it once it is used: %v\n", err)
	}
	for _, note := range append(history.Notes(want, isKept, now), identity.DescribeSets(ctx, c.Socket(), want.Sets)...) {
		fmt.Fprintf(stderr, "clusterd: note: %s\n", note)
	}
	_, err = io.WriteString(stdout, want.Instructions(id, c.APIPort))
	return err
}
