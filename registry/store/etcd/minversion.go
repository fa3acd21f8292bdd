package etcd

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// minVersionRetry is the pause after a minimum version could not be read or kept.
const minVersionRetry = time.Second

// FollowMinVersion passes the minimum version in this member's own data to raise, until ctx or the member ends. It
// needs no quorum, so a member that was away learns the minimum version with the entry that raises it.
func (m *Member) FollowMinVersion(ctx context.Context, keyPrefix string, raise func(version.Number) error) {
	key := []byte(keyPrefix + registry.MinVersionKey)
	for hasEnded := false; !hasEnded; {
		// Each round has a new watch, because a snapshot from the leader can end one.
		changes := m.etcd.Server.Watchable().NewWatchStream()
		_, err := changes.Watch(ctx, 0, key, nil, 0)
		if err == nil {
			err = m.readMinVersion(ctx, key, raise)
		}
		var again <-chan time.Time
		if err != nil && ctx.Err() == nil {
			m.log.Warn("the cluster's minimum version is not kept yet", "error", err)
			again = time.After(minVersionRetry)
		}
		select {
		case <-ctx.Done():
			hasEnded = true
		case <-m.Done():
			hasEnded = true
		case <-changes.Chan():
		case <-again:
		}
		changes.Close()
	}
}

func (m *Member) readMinVersion(ctx context.Context, key []byte, raise func(version.Number) error) error {
	found, err := m.etcd.Server.Range(ctx, &etcdserverpb.RangeRequest{Key: key, Serializable: true})
	if err != nil || len(found.Kvs) == 0 {
		return err
	}
	return raise(version.ParseMinVersion(found.Kvs[0].Value))
}
