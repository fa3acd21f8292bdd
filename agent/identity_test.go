package agent

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestCheckIdentity(t *testing.T) {
	var long time.Time // until when a lease lasts that an election has made longer
	for _, test := range []struct {
		name   string
		before func(*world)
		want   string
	}{
		{"the original runs", func(*world) {}, "its identity is in use by m1 at 10.0.0.1"},
		{"an earlier boot's lease runs out", func(w *world) { _ = w.stop(); w.stop = nil }, "<nil>"},
		{"it takes a minute for that", func(w *world) {
			_ = w.stop()
			w.stop, long = nil, time.Now().Add(time.Minute)
			lease, _ := w.store.Grant(w.t.Context(), 0, time.Minute)
			w.commit(registry.Op{Key: registry.AliveKey(me), Lease: lease, Value: registry.Encode(&registry.Alive{Incarnation: "boot1"})})
		}, "<nil>"},
		{"the registry waits for this machine", func(w *world) { w.store.Cut() }, "<nil>"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.start()
				test.before(w)
				err := CheckIdentity(t.Context(), Config{Store: w.store, ID: me, Incarnation: "boot2", RunDir: t.TempDir(), LeaseTTL: 5 * time.Second,
					LeaseLeft: func(context.Context, registry.LeaseID) (time.Duration, error) {
						return max(time.Until(long), 4*time.Second), nil
					}}, 2*time.Second)
				w.want("another boot", fmt.Sprint(err), test.want)
				if w.store.Heal(); w.stop != nil {
					_ = w.stop()
				}
			})
		})
	}
}

// A machine whose lease ran out doesn't take the identity back from a clone that has it now.
func TestOneBootHoldsAnIdentity(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ended := make(chan error, 1)
		go func() { ended <- w.agent().Run(t.Context()) }()
		w.settle()
		lease, err := w.store.Grant(t.Context(), 0, time.Hour)
		must(t, err)
		_, own, _ := readRecord[registry.Alive](t.Context(), w.store, registry.AliveKey(me))
		w.commit(registry.Op{Key: own.Key, Lease: lease, Value: registry.Encode(&registry.Alive{Incarnation: "boot2"})})
		must(t, w.store.Revoke(t.Context(), own.Lease))
		select {
		case err = <-ended:
		case <-time.After(time.Minute):
		}
		if !errors.Is(err, ErrDuplicate) {
			t.Errorf("the first boot ends with %v", err)
		}
		w.want("the identity", w.alive(), "boot2")
	})
}
