package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// daysMax is the largest value of --days. Everybody forgets about rights that last longer.
const daysMax = 3650

func operatorCommand(o *options, stdout, stderr io.Writer) *cobra.Command {
	want := newOperator{}
	var role string
	var days int
	cmd := &cobra.Command{
		Use:   "operator NAME",
		Short: "make a certificate with which somebody can use the cluster from elsewhere",
		Long: `operator writes NAME.crt, NAME.key and NAME-ca.crt into the current directory. With them
clusterctl works from any computer, until --days are over or until clusterctl operator
revoke NAME. The journal names NAME for each change. Only a control machine can make them.

  viewer    reads everything but secrets, and changes nothing
  operator  also changes units, with secrets and volumes, and cordons and drains machines
  admin     also decides which machines and people belong to the cluster, and takes backups;
            this is the role without --role

A unit may run any program as any user. So an operator is as good as root on the machines.`,
		Example: `  clusterd operator ada --role operator
  clusterd operator prometheus --role viewer --days 90`,
		Args: usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().StringVar(&role, "role", string(pki.Admin), "what NAME may do: viewer, operator or admin")
	cmd.Flags().IntVar(&days, "days", int(pki.Validity/(24*time.Hour)), "how many days the certificate is good for")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		want.name, want.role, want.life = args[0], pki.Role(role), time.Duration(days)*24*time.Hour
		if err := want.check(); err != nil {
			return usageError{fmt.Errorf("operator: %w", err)}
		}
		id, err := node.ReadIdentity(c.DataDir)
		if err != nil {
			return fmt.Errorf("operator: %w", err)
		}
		want.cluster = id.Cluster
		list := &operatorList{socket: c.Socket()}
		now := list.notBefore(cmd.Context(), want.name, time.Now())
		cert, err := writeOperator(node.PkiDir(c.DataDir), pki.Dir{Path: "."}, want, now)
		if err != nil {
			return fmt.Errorf("operator: %w", err)
		}
		if err := list.add(cmd.Context(), cert); err != nil {
			fmt.Fprintf(stderr, "clusterd: note: clusterctl operator list shows it once it is used: %v\n", err)
		}
		if !cmd.Flags().Changed("role") {
			fmt.Fprintf(stderr, "clusterd: note: %[1]s is an admin, the default: %[1]s may do everything, also take backups with all keys and secrets. "+
				"For fewer rights: clusterctl operator revoke %[1]s, and make another certificate with --role viewer or --role operator\n", want.name)
		}
		apis := id.APIs
		if len(apis) == 0 { // before clusterd has run here
			apis = []string{node.HostPort(id.Address, c.APIPort)}
		}
		_, err = fmt.Fprintf(stdout, `%[1]s.crt, %[1]s.key and %[1]s-ca.crt written. Keep the key secret. Where they are used, in ~/.config/clusterctl/config:
  [Cluster]
  Endpoint=https://%[2]s
  Cert=/root/%[1]s.crt
  Key=/root/%[1]s.key
  CA=/root/%[1]s-ca.crt
`, want.name, strings.Join(apis, ",https://"))
		return err
	}
	return cmd
}

// newOperator is whom a certificate is for, and what it gives.
type newOperator struct {
	cluster, name string
	role          pki.Role
	life          time.Duration
}

// check refuses what can't be in a certificate, and names that are not good file names.
func (o newOperator) check() error {
	ok := func(c rune) bool {
		return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("._@-", c)
	}
	days := int(o.life / (24 * time.Hour))
	switch {
	case o.name == "" || len(o.name) > 64 || o.name[0] == '.' || o.name[0] == '-' || strings.ContainsFunc(o.name, func(c rune) bool { return !ok(c) }):
		return fmt.Errorf("%q is not a name for an operator; use up to 64 letters, digits and ._@-, such as ada", o.name)
	case !slices.Contains(pki.People(), o.role):
		return fmt.Errorf("--role=%s is unknown; use viewer, operator or admin", o.role)
	case days < 1 || days > daysMax:
		return fmt.Errorf("--days=%d: a certificate is good for 1 to %d days", days, daysMax)
	}
	return nil
}

// writeOperator makes an operator's credentials with the authority in from, and returns
// the certificate in PEM.
func writeOperator(from, to pki.Dir, o newOperator, now time.Time) ([]byte, error) {
	ca, err := from.Authority()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("this is not a control machine, or not yet; run it on one, see clusterctl list-machines")
	}
	if err != nil {
		return nil, err
	}
	for _, file := range []string{o.name + ".crt", o.name + ".key", o.name + "-ca.crt"} {
		if to.Has(file) {
			return nil, fmt.Errorf("%s: %w; take another name, or remove it first", file, os.ErrExist)
		}
	}
	cert, key, err := ca.NewCertificateUntil(pki.Identity{Cluster: o.cluster, Role: o.role, Name: o.name}, nil, now, now.Add(o.life))
	if err != nil {
		return nil, err
	}
	return cert, errors.Join(to.Write(o.name+".key", key), to.Write(o.name+".crt", cert), to.Write(o.name+"-ca.crt", ca.CertificatePEM()))
}

// operatorList is what the cluster knows of people's certificates, asked of this machine's
// clusterd. That clusterd may not be running: a certificate is valid without it.
type operatorList struct {
	socket string
}

// listWait is how long this machine's clusterd may take to answer.
const listWait = 5 * time.Second

func (l *operatorList) ask(ctx context.Context, do func(context.Context, *api.Client) error) error {
	client, err := api.Dial("unix://"+l.socket, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	return do(ctx, client)
}

// notBefore is when a certificate for name is to be issued: now, but after all that were
// revoked, by whatever clock.
func (l *operatorList) notBefore(ctx context.Context, name string, now time.Time) time.Time {
	_ = l.ask(ctx, func(ctx context.Context, client *api.Client) error { // without an answer nothing can be revoked either
		known, err := client.Operators(ctx)
		for _, o := range known.Operators {
			if next := o.Revoked.Truncate(time.Second).Add(time.Second); o.Name == name && next.After(now) {
				now = next
			}
		}
		return err
	})
	return now
}

func (l *operatorList) add(ctx context.Context, cert []byte) error {
	return l.ask(ctx, func(ctx context.Context, client *api.Client) error {
		return client.NoteOperator(ctx, api.OperatorMade{Certificate: cert})
	})
}
