package installer

import (
	"context"
	"os"
	"path/filepath"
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

// downFile exists while the proxy is down. Without it, a restart of clusterd would invite the
// address back until the misses are counted again.
func (i *Installer) downFile() string { return filepath.Join(i.RunDir, "proxy-down") }

func (i *Installer) recallHealth() {
	_, err := os.Stat(i.downFile())
	i.health.down.Store(err == nil)
	i.health.needed.Store(err == nil) // until the registry is read
}

func (i *Installer) setDown(down bool) {
	i.health.down.Store(down)
	var err error
	if down {
		err = os.WriteFile(i.downFile(), nil, 0o600)
	} else {
		err = os.RemoveAll(i.downFile())
	}
	if err != nil {
		i.Log.Warn("state of the proxy not saved for a restart of clusterd", "error", err)
	}
}

// ProxyDown says that the floating addresses of the ingress should be on another machine.
func (i *Installer) ProxyDown() bool { return i.health.down.Load() }

// WatchProxy calls changed whenever [Installer.ProxyDown] has changed, until ctx ends. It asks the
// proxy only on the machines of an ingress with a floating address.
func (i *Installer) WatchProxy(ctx context.Context, ask func(context.Context) error, changed func()) {
	misses := 0
	if i.ProxyDown() {
		misses = missesMax
	}
	for ctx.Err() == nil {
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
			i.setDown(down)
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
