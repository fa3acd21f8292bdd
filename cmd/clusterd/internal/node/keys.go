package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/keyring"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/learner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// errOtherKeys ends a role that runs etcd, so that it begins again with the keys on the disk. etcd, the gate,
// the API and the engine all read their keys at the beginning of the role.
var errOtherKeys = fmt.Errorf("this machine's keys have changed: %w", agent.ErrHandover)

// roleKeys tracks which keys the machine's role works with.
type roleKeys struct {
	mu      sync.Mutex
	loaded  pki.Holding // were on the disk when the role, or its etcd member, began
	inForce pki.Holding // those of the last role that has reached the registry
	endRole context.CancelCauseFunc
}

func (d *daemon) newFollower() *keyring.Follower {
	f := &keyring.Follower{Certificates: d.certificates, InForce: d.keysInForce, Use: d.useKeys, Log: d.log}
	f.NeedsOther = d.isCopyBehindRotation
	f.Prepare()
	return f
}

// isCopyBehindRotation reports whether this machine's copy of the registry lacks the rotation's present phase.
// Its secrets may then still be sealed with the old key, which a recovery from the copy would need.
func (d *daemon) isCopyBehindRotation() bool {
	stamp := learner.ReadStamp(d.CopyDir())
	cluster := d.cluster.Load()
	if stamp.Complete.IsZero() || cluster == nil {
		return false
	}
	phase, _ := cluster.Get(registry.RotationKey)
	return stamp.Revision < phase.Modified
}

// loadKeys notes the keys with which the next role begins, and returns its context.
func (d *daemon) loadKeys(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	d.keys.mu.Lock()
	defer d.keys.mu.Unlock()
	ring, _ := d.id.PKI.Ring() // the role reports what is wrong with its files
	d.keys.loaded = ring.Holding()
	d.keys.endRole = cancel
	return ctx, cancel
}

// confirmKeys waits until the role has reached the registry with its keys. Only then may the next machine
// restart its etcd member.
func (d *daemon) confirmKeys(ctx context.Context, copied *registry.Cache) {
	for d.id.PKI.Has(pki.CAKey) && copied.Fresh(ctx) != nil {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	d.keys.mu.Lock()
	d.keys.inForce = d.keys.loaded
	d.keys.mu.Unlock()
	d.server.Resume()
	d.follower.Wake()
}

// keysInForce implements keyring.Follower.InForce. A machine that runs no etcd needs no restart.
func (d *daemon) keysInForce(onDisk pki.Holding) pki.Holding {
	if !d.id.PKI.Has(pki.CAKey) {
		return onDisk
	}
	d.keys.mu.Lock()
	defer d.keys.mu.Unlock()
	return d.keys.inForce
}

// useKeys implements keyring.Follower.Use.
func (d *daemon) useKeys(ctx context.Context, ring pki.Ring) error {
	if err := d.gossip.UseKeys(ring.Active.GossipKey, ring.Other.GossipKey); err != nil {
		return err
	}
	if ring.Other.Pin() == "" {
		d.server.EndUntrusted(ctx)
	}
	d.keys.mu.Lock()
	isOutdated := ring.Active.HasKeys() && d.keys.loaded != ring.Holding()
	endRole := d.keys.endRole
	d.keys.mu.Unlock()
	if isOutdated && endRole != nil {
		d.log.Info("this machine's keys have changed: its etcd member restarts")
		d.server.Hold(ctx)
		endRole(errOtherKeys)
	}
	return nil
}
