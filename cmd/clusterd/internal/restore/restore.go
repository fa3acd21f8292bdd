package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// roomMiB is a generous estimate of the room that a backup's records take in etcd.
func roomMiB(saved backup.Cluster) int {
	const overhead = 100 // of a record
	var size int64
	for _, rec := range saved.Records {
		size += int64(len(rec.Key) + len(rec.Value) + overhead)
	}
	return int(2*size>>20) + 1
}

// NoteQuota says when the restored cluster needs a larger etcd than c allows.
func NoteQuota(w io.Writer, c config.Config, saved backup.Cluster) {
	if need := roomMiB(saved); need > c.EtcdQuotaMiB {
		fmt.Fprintf(w, "clusterd: note: EtcdQuotaMiB=%d is too little for this cluster; set it to %d or more before clusterd starts\n", c.EtcdQuotaMiB, need)
	}
}

// Restore makes this machine the only control machine of the cluster in a backup, with added records.
func Restore(ctx context.Context, c config.Config, id *identity.Identity, saved backup.Cluster, added ...registry.Op) error {
	return restore(ctx, c.DataDir, member.EtcdConfig(c, id), id, saved, time.Now(), added...)
}

// restore writes the identity last: until then this machine is in no cluster, and restore
// can be begun again. etcdConfig is the etcd member of dataDir.
func restore(ctx context.Context, dataDir string, etcdConfig etcd.MemberConfig, id *identity.Identity, saved backup.Cluster, now time.Time, added ...registry.Op) error {
	if slices.ContainsFunc(saved.Records, func(rec registry.Record) bool { return rec.Key == registry.RemovedKey(id.Machine) }) {
		return fmt.Errorf("machine %s was removed from the cluster in this backup, and could not lead it; restore on another machine, or give this one a new /etc/machine-id", id.Machine.Short())
	}
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	if err != nil {
		return err
	}
	peerCA, err := pki.ParseAuthority(saved.Keys.PeerCA, saved.Keys.PeerCAKey)
	if err != nil {
		return err
	}
	id.Cluster, id.KeyPrefix, id.Bootstrap = saved.ID, saved.Keys.KeyPrefix, true
	id.MinVersion = minVersionOf(saved)
	if err := identity.WriteControl(identity.PKI(dataDir), id, ca, peerCA, saved.Keys.GossipKey, now); err != nil {
		return err
	}
	ops, cluster, err := saved.Restored(now)
	if err != nil {
		return err
	}
	ops = slices.DeleteFunc(ops, func(op registry.Op) bool { // a transaction writes a key once
		return slices.ContainsFunc(added, func(other registry.Op) bool { return other.Key == op.Key })
	})
	ops = slices.Concat(added, ops)
	id.Members, id.Epoch, id.Gossip = int(cluster.GetMembersWanted()), cluster.GetEpoch(), member.GossipAddresses(slices.Values(saved.Records), func(registry.MachineID) bool { return true })
	if err := os.RemoveAll(etcdConfig.Dir); err != nil { // of a restore that was cut off
		return err
	}
	// etcd derives its IDs from the token and the address. With the cluster's first token, the
	// machine that founded the cluster would get its old IDs again. A surviving member would then
	// take it for its lost peer, win its vote, and replace the restored records with its own.
	etcdConfig.Token = fmt.Sprintf("%s-%d", id.Cluster, id.Epoch)
	// The lost cluster may have had a larger quota than this machine is set up for.
	etcdConfig.QuotaBytes += 2 * int64(roomMiB(saved)) << 20
	err = withMember(ctx, etcdConfig, id.KeyPrefix, func(store *etcd.Store) error { return commitAll(ctx, store, ops) })
	if err != nil {
		return err
	}
	return identity.Write(dataDir, id)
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

// Check restores a backup into a scratch directory, deletes that, and says what the
// backup holds. It uses neither this machine's settings and data nor the network.
func Check(ctx context.Context, saved backup.Cluster, stdout, stderr io.Writer) (err error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP) // the scratch directory has the cluster's keys
	defer stop()
	// A live etcd member may share the disk, and must not run out of room.
	const reserveMiB = 256
	needMiB := reserveMiB + roomMiB(saved)
	if disk, err := machine.DiskOf(os.TempDir()); err == nil && disk.FreeBytes>>20 < uint64(needMiB) {
		return fmt.Errorf("%s has %d MiB free, and the check needs %d MiB; name another directory in TMPDIR", os.TempDir(), disk.FreeBytes>>20, needMiB)
	}
	c := config.Defaults()
	if c.DataDir, err = os.MkdirTemp("", "clusterd-check-"); err != nil {
		return fmt.Errorf("make a scratch directory: %w; name another place in TMPDIR", err)
	}
	id := &identity.Identity{Machine: registry.MachineID(strings.Repeat("0", 32)), Address: "127.0.0.1"}
	etcdConfig := member.EtcdConfig(c, id)
	etcdConfig.Listen = ""
	etcdConfig.Dying = func(why string) { // etcd ends the process
		fmt.Fprintf(stderr, "clusterd: check backup: %v\n", errors.Join(errors.New(why), os.RemoveAll(c.DataDir)))
	}
	err = restore(ctx, c.DataDir, etcdConfig, id, saved, time.Now())
	if err = errors.Join(err, os.RemoveAll(c.DataDir)); err != nil {
		return err
	}
	NoteQuota(stderr, c, saved)
	_, err = fmt.Fprintf(stdout, "The backup can be restored: cluster %s as it was at %s, with %d records\n", saved.ID, saved.Taken.Local().Format(time.DateTime), len(saved.Records))
	return err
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
