package certs

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// releaseWait is short, since a lock that is not released ends by itself.
const releaseWait = 2 * time.Second

// lock is a lock of the cluster that this process holds and renews.
type lock struct {
	lost    atomic.Bool
	release func(context.Context) // must be called once
}

// tryLock returns nil if the lock is not to be had now.
func (m *Manager) tryLock(ctx context.Context, name string) (*lock, error) {
	held, err := call(ctx, m, rpc.At(ingress.LockCall, name), ingress.Lock{})
	if err != nil || held.ID == 0 {
		return nil, err
	}
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan struct{})
	l := &lock{release: func(ctx context.Context) {
		stop()
		<-stopped
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseWait)
		defer cancel()
		_, _ = call(ctx, m, rpc.At(ingress.UnlockCall, name), held)
	}}
	go func() {
		defer close(stopped)
		const pause = ingress.LockTime / 5
		for !l.lost.Load() && backoff.Sleep(renewing, pause) {
			limited, cancel := context.WithTimeout(renewing, pause)
			still, err := call(limited, m, rpc.At(ingress.LockCall, name), held)
			cancel()
			l.lost.Store(err == nil && still.ID == 0)
		}
	}()
	return l, nil
}
