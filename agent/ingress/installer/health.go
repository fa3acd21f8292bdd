package installer

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// askEach is the time between two questions to the proxy, and what it has for an answer.
	askEach = 2 * time.Second
	// missesMax in a row make it count as down. They are counted and not timed, so that a pause
	// of clusterd itself is only one. A restart by systemd takes less.
	missesMax = 5
)

// health is whether the proxy serves.
type health struct {
	needed atomic.Bool // this is an ingress machine
	report atomic.Pointer[report]
	wake   chan struct{}
}

// report is what the cluster is told about the proxy. Zero: all is well.
type report struct {
	fault   ingress.ProxyFault
	failing string // the value of ingress.FactFailingRoutes
}

func (h *health) setNeeded(needed bool) {
	h.needed.Store(needed)
	hook.Signal(h.wake)
}

// downFile exists while the proxy is down. Without it, a restart of clusterd would invite the
// address back until the misses are counted again.
func (i *Installer) downFile() string { return filepath.Join(i.RunDir, "proxy-down") }

func (i *Installer) recallHealth() {
	var recalled report
	text, err := os.ReadFile(i.downFile())
	if err == nil {
		recalled.fault = cmp.Or(ingress.ProxyFault(text), ingress.ProxySilent) // a crash can leave the file empty
	}
	i.health.report.Store(&recalled)
	i.health.needed.Store(err == nil) // until the registry is read
}

func (i *Installer) saveFault(fault ingress.ProxyFault) {
	var err error
	if fault != "" {
		i.Log.Warn("this ingress machine serves no visitor", "reason", fault.Explain(i.Machine.Short()))
		err = os.WriteFile(i.downFile(), []byte(fault), 0o600)
	} else {
		err = os.RemoveAll(i.downFile())
	}
	if err != nil {
		i.Log.Warn("state of the proxy not saved for a restart of clusterd", "error", err)
	}
}

// AddFaults adds to a machine's facts why its proxy doesn't serve, or which of its routes fail.
func (i *Installer) AddFaults(facts map[string]string) {
	r := i.health.report.Load()
	if r.fault != "" {
		facts[registry.FactProxyDown] = string(r.fault)
	}
	if r.failing != "" {
		facts[ingress.FactFailingRoutes] = r.failing
	}
}

// after returns the report after a look at the proxy, and the new count of misses. A fault replaces
// another only after missesMax further looks, so that a proxy that keeps crashing causes few writes.
func (r report) after(proxy ingress.Proxy, misses int) (report, int) {
	switch fault := proxy.Fault(); {
	case fault == "":
		s := proxy.Status
		return report{failing: ingress.FailuresFact(s.Failing)}, 0
	case fault == r.fault, misses+1 >= missesMax:
		return report{fault: fault}, 0
	}
	return r, misses + 1
}

// WatchProxy calls changed whenever the result of [Installer.AddFaults] has changed, until ctx ends.
// It inspects the proxy only on ingress machines.
func (i *Installer) WatchProxy(ctx context.Context, inspect func(context.Context) ingress.Proxy, changed func()) {
	misses := 0
	for ctx.Err() == nil {
		var now report
		was := *i.health.report.Load()
		needed, next := i.health.needed.Load(), time.Now().Add(askEach)
		if needed {
			asking, cancel := context.WithDeadline(ctx, next)
			now, misses = was.after(inspect(asking), misses)
			cancel()
		} else {
			misses = 0
		}
		if now.fault != was.fault {
			i.saveFault(now.fault)
		}
		if now != was {
			i.health.report.Store(&now)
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
