package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

func recoverCommand(o *options, stdout io.Writer) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "continue with this control machine alone, when most of them are lost",
		Long: `Use recover when most control machines are lost for good. Until then the cluster runs
its units, but takes no changes. recover makes this control machine the only one, with
the data that it has. Stop clusterd here first.

No unit stops. The other machines find this one by themselves, and become control
machines as before. So do lost machines that come back after all.`,
		Example: "  systemctl stop clusterd && clusterd recover && systemctl start clusterd",
		Args:    usage(cobra.NoArgs),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		if err := recoverCluster(cmd.Context(), c.Config, stdout, yes); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	return cmd
}

// stopped says who this machine is, if it isn't at work in its cluster.
func stopped(c Config) (*identity, error) {
	if os.Geteuid() != 0 {
		return nil, errNotRoot
	}
	id, err := readIdentity(c.DataDir)
	if err == nil && (&daemon{Config: c}).alone() != nil {
		err = errors.New("clusterd runs here; stop it first: systemctl stop clusterd")
	}
	return id, err
}

var errLearner = errors.New("this machine was still becoming a control machine (an etcd learner), so it can't go on alone; nothing is changed; " +
	"do it on another control machine, or begin again with a backup: clusterd restore FILE")

// recoverable says who this machine is, if it can go on alone.
func recoverable(ctx context.Context, c Config) (*identity, error) {
	id, err := stopped(c)
	if err != nil {
		return nil, err
	}
	switch {
	case len(c.EtcdEndpoints) > 0:
		return nil, errors.New("the registry is in an outside etcd; its administrators have to recover it")
	case !etcd.Initialised(etcdDir(c.DataDir)) || !pkiDir(c.DataDir).Has(pki.CAKey):
		return nil, errors.New("this machine is not a control machine, so it has no registry; do it on one, or begin again with a backup: clusterd restore FILE")
	}
	// A log that can't be read is left to etcd, which repairs some and names what is wrong with others.
	if voter, err := etcd.IsVoter(etcdDir(c.DataDir)); err == nil && !voter {
		return nil, errLearner
	}
	// Its address may differ from the one by which the others knew it.
	return id, c.settleAddress(ctx, id, slog.New(slog.DiscardHandler))
}

func recoverCluster(ctx context.Context, c Config, stdout io.Writer, yes bool) error {
	id, err := recoverable(ctx, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, `This machine, %s at %s, becomes the only control machine of cluster %s.
Do it on one machine only, and not while most of the others can come back by themselves.
`, id.Machine.Short(), id.Address, id.Cluster)
	if err := agreed(ctx, stdout, yes); err != nil {
		return err
	}
	var epoch uint64
	member := c.memberConfig(id, "", nil)
	member.Alone = true
	err = withMember(ctx, member, id.KeyPrefix, func(store *etcd.Store) error {
		epoch, err = raiseEpoch(ctx, store, id.Machine)
		return err
	})
	if err != nil {
		return err
	}
	id.Epoch = epoch
	if err := writeIdentity(c.DataDir, id); err != nil {
		return err
	}
	fmt.Fprintf(stdout, `this machine goes on alone
  start it:             systemctl start clusterd
  other machines:       find it by themselves; nothing is to be done there
    unless all addresses have changed: clusterd find %s
  machines that are lost, if nothing moves:  clusterctl machine confirm-dead NAME
`, id.Address)
	return nil
}

// raiseEpoch makes the registry a later one than the other control machines have, and
// takes them out of it. Machines count as alive once they say so again: lost ones would
// be given units until their leases end.
func raiseEpoch(ctx context.Context, store registry.Store, own registry.MachineID) (uint64, error) {
	found, err := store.Range(ctx, registry.Prefix(registry.ClusterPrefix))
	if err != nil {
		return 0, err
	}
	ops := []registry.Op{{Delete: registry.Single(registry.LeaderKey)}, {Delete: registry.Prefix(registry.AlivePrefix)}}
	var cluster *registry.Cluster
	for _, rec := range found.Records {
		switch {
		case rec.Key == registry.ClusterKey:
			if cluster, err = registry.Decode[registry.Cluster](rec); err != nil {
				return 0, err
			}
		case strings.HasPrefix(rec.Key, registry.MembersPrefix) && rec.Key != registry.MemberKey(own):
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	if cluster == nil {
		return 0, errors.New("the registry here has no record of the cluster; use a backup: clusterd restore FILE")
	}
	settings, err := store.Range(ctx, registry.Prefix(registry.SettingsPrefix))
	if err != nil {
		return 0, err
	}
	for _, rec := range settings.Records {
		if strings.HasSuffix(rec.Key, "/reboot") { // no machine reboots while others are lost
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	cluster.Epoch = registry.NextEpoch(cluster.Epoch, time.Now())
	ops = append(ops, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(cluster)})
	return cluster.Epoch, commitAll(ctx, store, ops)
}

// agreed asks on a terminal; elsewhere --yes is required.
func agreed(ctx context.Context, stdout io.Writer, yes bool) error {
	if yes {
		return nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return usageError{errors.New("there is nobody to ask; read what it would do, then write --yes")}
	}
	fmt.Fprint(stdout, "Do that? [y/N] ")
	answers := make(chan string, 1)
	go func() { // ends with the program
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answers:
		if answer != "y" && answer != "yes" {
			return errors.New("nothing is changed")
		}
	}
	return nil
}
