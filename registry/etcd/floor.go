package etcd

import (
	"context"
	"net/netip"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/registry/membership"
)

// floorRetry is the pause after a floor could not be read or kept.
const floorRetry = time.Second

// FollowFloor passes the floor in this member's own data to raise, until ctx or the member ends. It
// needs no quorum, so a member that was away learns the floor with the entry that raises it. If raise
// reports that it has changed the member's certificate, all peers have to shake hands again.
func (m *Member) FollowFloor(ctx context.Context, keyPrefix string, raise func(feature.Number) (bool, error)) {
	key := []byte(keyPrefix + registry.FloorKey)
	for hasEnded := false; !hasEnded; {
		// Each round has a new watch, because a snapshot from the leader can end one.
		changes := m.etcd.Server.Watchable().NewWatchStream()
		_, err := changes.Watch(ctx, 0, key, nil, 0)
		if err == nil {
			err = m.enforceFloor(ctx, key, raise)
		}
		var again <-chan time.Time
		if err != nil && ctx.Err() == nil {
			m.log.Warn("the cluster's floor is not kept yet", "error", err)
			again = time.After(floorRetry)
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

func (m *Member) enforceFloor(ctx context.Context, key []byte, raise func(feature.Number) (bool, error)) error {
	found, err := m.etcd.Server.Range(ctx, &etcdserverpb.RangeRequest{Key: key, Serializable: true})
	if err != nil || len(found.Kvs) == 0 {
		return err
	}
	hasRisen, err := raise(floor.Parse(found.Kvs[0].Value))
	if hasRisen {
		m.disconnectPeers()
	}
	return err
}

// disconnectPeers ends all connections with other members. etcd opens new ones at once.
func (m *Member) disconnectPeers() {
	eachSocket(func(fd int, local, remote netip.AddrPort) {
		if !m.isPeer(local, remote) {
			return
		}
		// The descriptor may belong to another connection by now. A duplicate can't change any more.
		held, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return
		}
		defer unix.Close(held)
		if now, err := unix.Getpeername(held); err == nil && addrPort(now) == remote {
			_ = unix.Shutdown(held, unix.SHUT_RDWR) // it fails only if the connection has ended
		}
	})
}

// askEach is how often, and for how long, a member is asked for its release.
const askEach = 2 * time.Second

// askUnconfirmed marks the members that name a number below the floor. Such a machine reaches no
// quorum, so it can't correct its own record. The result says whether any member was asked.
func (m *Membership) askUnconfirmed(ctx context.Context, s membership.State) (asked bool) {
	for i, c := range s.Machines {
		if !c.Unconfirmed || s.Records[c.Machine] == nil || m.AskRelease == nil {
			continue
		}
		asked = true
		asking, cancel := context.WithTimeout(ctx, askEach)
		named, err := m.AskRelease(asking, c.Machine, c.Peer)
		cancel()
		if err == nil { // otherwise it is down, and may come back
			s.Machines[i].Judge(named, s.Floor)
		}
	}
	return asked
}
