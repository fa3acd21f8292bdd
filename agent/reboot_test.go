package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// fakeReboot is a machine that reboots when it is told to, unless a program holds that back.
type fakeReboot struct{ held, done atomic.Bool }

func (r *fakeReboot) reboot(context.Context) error {
	if r.held.Load() {
		return errors.New("a program holds it back")
	}
	r.done.Store(true)
	return nil
}

func TestAMachineRebootsOnlyOnAnOrderThatCounts(t *testing.T) {
	order := func(w *world, boot string) {
		w.put(registry.RebootKey(me), &registry.Reboot{Phase: registry.RebootPhase_REBOOT_DOWN, Incarnation: boot})
		w.settle()
	}
	cluster := func(w *world, id string, epoch uint64) {
		w.put(registry.ClusterKey, &registry.Cluster{Id: id, Epoch: epoch})
		w.settle()
	}
	for _, test := range []struct {
		name    string
		story   func(w *world, r *fakeReboot)
		reboots bool
	}{
		{"of its cluster", func(w *world, _ *fakeReboot) { order(w, "boot1") }, true},
		{"for an earlier boot", func(w *world, _ *fakeReboot) { order(w, "boot0") }, false},
		{"of another cluster", func(w *world, _ *fakeReboot) { cluster(w, "c2", 1); order(w, "boot1") }, false},
		{"of an older registry", func(w *world, _ *fakeReboot) { cluster(w, "c1", 2); cluster(w, "c1", 1); order(w, "boot1") }, false},
		{"of a registry that is trusted again", func(w *world, _ *fakeReboot) { cluster(w, "c2", 1); order(w, "boot1"); cluster(w, "c1", 1) }, true},
		{"once it is no longer held back", func(w *world, r *fakeReboot) { r.held.Store(true); order(w, "boot1"); r.held.Store(false) }, true},
		{"not while it can't ask whether the order stands", func(w *world, r *fakeReboot) {
			r.held.Store(true)
			order(w, "boot1")
			w.store.Cut()
			r.held.Store(false)
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, r := newWorld(t), &fakeReboot{}
				a := w.agent()
				a.Reboot = r.reboot
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error, 1)
				go func() { ended <- a.Run(ctx) }()
				w.settle()
				test.story(w, r)
				time.Sleep(time.Minute) // the bubble's clock
				if r.done.Load() != test.reboots {
					t.Errorf("it reboots: %v, want %v", r.done.Load(), test.reboots)
				}
				cancel()
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
		})
	}
}
