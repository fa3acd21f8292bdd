package installer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/backoff"
)

const (
	// askEach is the time between two questions to the proxy, and what it has for an answer.
	askEach = 2 * time.Second
	// missesMax in a row make it count as down. They are counted and not timed, so that a pause
	// of clusterd itself is only one. A restart by systemd takes less.
	missesMax = 5
)

// health is whether the proxy answers.
type health struct {
	needed atomic.Bool // this machine may get a floating address of the ingress
	down   atomic.Bool
	wake   chan struct{}
}

func (h *health) setNeeded(needed bool) {
	h.needed.Store(needed)
	hook.Signal(h.wake)
}

// ProxyDown says that the floating addresses of the ingress should be on another machine.
func (i *Installer) ProxyDown() bool { return i.health.down.Load() }

// WatchProxy calls changed whenever [Installer.ProxyDown] has changed, until ctx ends. It asks the
// proxy only on the machines of an ingress with a floating address.
func (i *Installer) WatchProxy(ctx context.Context, ask func(context.Context) error, changed func()) {
	for misses := 0; ctx.Err() == nil; {
		var err error
		needed, next := i.health.needed.Load(), time.Now().Add(askEach)
		if needed {
			asking, cancel := context.WithDeadline(ctx, next)
			err = ask(asking)
			cancel()
		}
		misses++
		if err == nil {
			misses = 0
		}
		if down := misses >= missesMax; down != i.ProxyDown() {
			if down {
				i.Log.Warn("the proxy does not answer; the address of the ingress avoids this machine", "error", err)
			}
			i.health.down.Store(down)
			changed()
		}
		if needed {
			backoff.Sleep(ctx, time.Until(next))
			continue
		}
		select {
		case <-ctx.Done():
		case <-i.health.wake:
		}
	}
}
