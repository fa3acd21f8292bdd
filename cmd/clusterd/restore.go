package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

func restoreCommand(o *options, stdout, stderr io.Writer) *cobra.Command {
	key := backupKey{stderr: stderr}
	var yes, check bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "restore a lost cluster on this machine, from a backup",
		Long: `Use restore when all control machines are lost. While one is left, use clusterd recover.

restore makes this machine the first control machine of the cluster that clusterctl
backup saved in FILE. This machine must be in no cluster. Other machines that are up find
it by themselves, and become control machines as before.

No unit stops. Units that run and are not in the backup continue; clusterctl adopt adds
them to the cluster again.

With --check it restores into a scratch directory in TMPDIR and deletes that again. This
works on any machine, without root, and changes nothing.`,
		Example: `  clusterd restore --key /root/backup.key /mnt/monday && systemctl enable --now clusterd
  clusterd restore --passphrase-file /root/phrase /mnt/monday`,
		Args: usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().StringVar(&key.keyFile, "key", "", "the private key that opens it: an age key file, or an ssh key")
	cmd.Flags().StringVar(&key.phraseFile, "passphrase-file", "", "a file whose first line is the passphrase of the key, or else of the backup (default: asked for)")
	cmd.Flags().BoolVar(&check, "check", false, "only prove that it restores, in a scratch directory")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if check {
			saved, err := key.open(cmd.Context(), args[0])
			if err == nil {
				err = checkRestore(cmd.Context(), saved, stdout, stderr)
			}
			if err != nil {
				return fmt.Errorf("check backup %s: %w", args[0], err)
			}
			return nil
		}
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		saved, err := key.open(cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("restore %s: %w", args[0], err)
		}
		id, err := newMember(c.Config, false)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		fmt.Fprintf(stdout, "This machine, %s at %s, becomes the only control machine of cluster %s, as it was at %s (%d records).\nAll its former control machines must be off, or lost.\n",
			id.Machine.Short(), id.Address, saved.ID, saved.Taken.Local().Format(time.DateTime), len(saved.Records))
		if err := agreed(cmd.Context(), stdout, yes); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		if err := restore(cmd.Context(), c.DataDir, c.memberConfig(id, "", nil), id, saved, time.Now()); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		fmt.Fprintf(stdout, "cluster %s is restored here\n  start it:             systemctl enable --now clusterd\n  its other machines:   find this one by themselves, if they are up; nothing is to be done there\n  what isn't in it:     clusterctl list-units names it as unclaimed; clusterctl adopt keeps it\n  destroyed since:      starts again, and so may what was stopped; destroy or stop it again\n  people revoked since: have their rights again until a machine that remembers becomes a control machine; to be sure: clusterctl operator revoke NAME\n", saved.ID)
		noteMissingUnits(stdout, unitPath)
		noteQuota(stderr, c.Config, saved)
		return nil
	}
	return cmd
}

// roomMiB is a generous estimate of the room that a backup's records take in etcd.
func roomMiB(saved backup.Cluster) int {
	const overhead = 100 // of a record
	var size int64
	for _, rec := range saved.Records {
		size += int64(len(rec.Key) + len(rec.Value) + overhead)
	}
	return int(2*size>>20) + 1
}

// noteQuota says when the restored cluster needs a larger etcd than c allows.
func noteQuota(w io.Writer, c Config, saved backup.Cluster) {
	if need := roomMiB(saved); need > c.EtcdQuotaMiB {
		fmt.Fprintf(w, "clusterd: note: EtcdQuotaMiB=%d is too little for this cluster; set it to %d or more before clusterd starts\n", c.EtcdQuotaMiB, need)
	}
}

// restore writes the identity last: until then this machine is in no cluster, and restore
// can be begun again. member is the etcd member of dataDir.
func restore(ctx context.Context, dataDir string, member etcd.MemberConfig, id *identity, saved backup.Cluster, now time.Time) error {
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	if err != nil {
		return err
	}
	peerCA, err := pki.ParseAuthority(saved.Keys.PeerCA, saved.Keys.PeerCAKey)
	if err != nil {
		return err
	}
	id.Cluster, id.KeyPrefix, id.Bootstrap = saved.ID, saved.Keys.KeyPrefix, true
	if err := writeControl(pkiDir(dataDir), id, ca, peerCA, saved.Keys.GossipKey, now); err != nil {
		return err
	}
	ops, cluster, err := saved.Restored(now)
	if err != nil {
		return err
	}
	id.Members, id.Epoch, id.Gossip = int(cluster.GetMembersWanted()), cluster.GetEpoch(), gossipers(slices.Values(saved.Records), func(registry.MachineID) bool { return true })
	if err := os.RemoveAll(member.Dir); err != nil { // of a restore that was cut off
		return err
	}
	// The lost cluster may have had a larger quota than this machine is set up for.
	member.Token, member.QuotaBytes = id.Cluster, member.QuotaBytes+2*int64(roomMiB(saved))<<20
	err = withMember(ctx, member, id.KeyPrefix, func(store *etcd.Store) error { return commitAll(ctx, store, ops) })
	if err != nil {
		return err
	}
	return writeIdentity(dataDir, id)
}

// commitAll writes ops in their order, in as many transactions as they need.
func commitAll(ctx context.Context, store registry.Store, ops []registry.Op) error {
	for batch := range registry.Batches(ops) {
		if _, err := store.Commit(ctx, nil, batch); err != nil {
			return err
		}
	}
	return nil
}

// memberStart bounds how long this machine's etcd member may take to be ready alone.
const memberStart = time.Minute

// withMember runs an etcd member, without a log, while do works on its records.
func withMember(ctx context.Context, config etcd.MemberConfig, keyPrefix string, do func(*etcd.Store) error) error {
	config.Log = slog.New(slog.DiscardHandler)
	member, err := etcd.StartMember(ctx, config)
	if err != nil {
		return err
	}
	ready := time.NewTimer(memberStart)
	defer ready.Stop()
	select {
	case <-member.Ready():
		err = do(etcd.NewStore(member.Connection(), keyPrefix))
	case <-ready.C:
		err = fmt.Errorf("its etcd member is not ready after %v", memberStart)
	case <-ctx.Done():
		err = ctx.Err()
	}
	over := time.After(time.Second) // see registry.NextEpoch
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if err = errors.Join(err, member.Stop(stopping)); err != nil {
		return err
	}
	select {
	case <-over:
	case <-ctx.Done():
	}
	return nil
}
