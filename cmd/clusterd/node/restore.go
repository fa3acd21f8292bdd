package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

// RoomMiB is a generous estimate of the room that a backup's records take in etcd.
func RoomMiB(saved backup.Cluster) int {
	const overhead = 100 // of a record
	var size int64
	for _, rec := range saved.Records {
		size += int64(len(rec.Key) + len(rec.Value) + overhead)
	}
	return int(2*size>>20) + 1
}

// NoteQuota says when the restored cluster needs a larger etcd than c allows.
func NoteQuota(w io.Writer, c Config, saved backup.Cluster) {
	if need := RoomMiB(saved); need > c.EtcdQuotaMiB {
		fmt.Fprintf(w, "clusterd: note: EtcdQuotaMiB=%d is too little for this cluster; set it to %d or more before clusterd starts\n", c.EtcdQuotaMiB, need)
	}
}

// Restore writes the identity last: until then this machine is in no cluster, and restore
// can be begun again. member is the etcd member of dataDir.
func Restore(ctx context.Context, dataDir string, member etcd.MemberConfig, id *Identity, saved backup.Cluster, now time.Time) error {
	ca, err := pki.ParseAuthority(saved.Keys.CA, saved.Keys.CAKey)
	if err != nil {
		return err
	}
	peerCA, err := pki.ParseAuthority(saved.Keys.PeerCA, saved.Keys.PeerCAKey)
	if err != nil {
		return err
	}
	id.Cluster, id.KeyPrefix, id.Bootstrap = saved.ID, saved.Keys.KeyPrefix, true
	if err := writeControl(PkiDir(dataDir), id, ca, peerCA, saved.Keys.GossipKey, now); err != nil {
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
	member.Token, member.QuotaBytes = id.Cluster, member.QuotaBytes+2*int64(RoomMiB(saved))<<20
	err = WithMember(ctx, member, id.KeyPrefix, func(store *etcd.Store) error { return commitAll(ctx, store, ops) })
	if err != nil {
		return err
	}
	return WriteIdentity(dataDir, id)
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

// WithMember runs an etcd member, without a log, while do works on its records.
func WithMember(ctx context.Context, config etcd.MemberConfig, keyPrefix string, do func(*etcd.Store) error) error {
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
