package notify

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// lookEvery is the least time between two looks at the cluster.
	lookEvery = 5 * time.Second
	// idleLookEvery is the time between them while all is well and the registry doesn't change.
	// Some findings, such as an overdue backup, only need time to pass.
	idleLookEvery = 30 * time.Second
	// lookTimeMax bounds a look, and a write.
	lookTimeMax = 30 * time.Second
	// pausePerLook keeps the looks at a large cluster to a twentieth of the time.
	pausePerLook = 20
)

// Config is what [Run] needs.
type Config struct {
	Cluster string // its id
	Cache   *registry.Cache
	Store   registry.Records
	Leader  registry.Precondition // holds while this machine leads
	// Find returns the cluster's problems as they are now, or an error.
	Find func(context.Context) ([]attention.Problem, error)
	// Send delivers a message, or pings a heartbeat. Its error is shown to viewers.
	Send func(ctx context.Context, name string, r *registry.Receiver, m delivery.Message) error
	Log  *slog.Logger
}

// Run notifies until ctx ends. Without a receiver or an acknowledgement it only waits for one.
func Run(ctx context.Context, c Config) {
	var running sync.WaitGroup
	defer running.Wait()
	couriers := map[string]*courier{}
	var seen tracker
	var seenAt registry.Revision
	for {
		changed := c.Cache.Changed()
		view := c.Cache.View()
		c.updateCouriers(view, couriers)
		pause := lookEvery
		if len(couriers) == 0 && len(monitorcalls.ReadAcknowledgements(view).ByID) == 0 {
			seen = tracker{}
			select {
			case <-changed:
				pause = time.Second
			case <-ctx.Done():
			}
		} else if idle := seen.isQuiet() && view.Revision() == seenAt; !idle || time.Since(seen.now) >= idleLookEvery {
			begun, ok := time.Now(), false
			seen, ok = c.look(ctx, view, seen)
			if ok {
				seenAt, pause = view.Revision(), min(max(pause, pausePerLook*time.Since(begun)), idleLookEvery)
				for _, one := range couriers {
					one.start(ctx, &running, seen)
				}
			}
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

func (c Config) look(ctx context.Context, view registry.View, seen tracker) (_ tracker, ok bool) {
	limited, cancel := context.WithTimeout(ctx, lookTimeMax)
	defer cancel()
	found, err := c.Find(limited)
	if err != nil {
		if ctx.Err() == nil && !seen.sureSince.IsZero() {
			c.Log.Warn("notifications wait: the cluster's problems are not known", "error", err)
		}
		return seen.unsure(), false
	}
	next := seen.after(found, time.Now())
	next.absences = seen.absences.after(monitorcalls.ReadAcknowledgements(view), found, next.now)
	c.endAcknowledgements(limited, view, next)
	c.narrowAcknowledgements(limited, view, found)
	return next, true
}

// updateCouriers keeps one courier for each receiver. One that is dropped ends its delivery, but
// can't record it.
func (c Config) updateCouriers(view registry.View, couriers map[string]*courier) {
	for name, one := range couriers {
		if view.Unchanged(registry.ReceiverKey(name)) != one.unchanged {
			delete(couriers, name)
		}
	}
	for name, rec := range registry.Under[string](view, registry.ReceiversPrefix) {
		if couriers[name] != nil {
			continue
		}
		if r, err := registry.Decode[registry.Receiver](rec); err == nil { // the list of receivers shows the error
			couriers[name] = &courier{Config: c, name: name, receiver: r, unchanged: view.Unchanged(rec.Key)}
		}
	}
}
