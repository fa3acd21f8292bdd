package overlays

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

func TestMachinesDoNotReconnectTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const machines, slot = 100, 100 * time.Millisecond
		back := time.Now().Add(time.Minute) // when the control machine answers again
		arrivals := make(chan time.Duration, machines)
		var all sync.WaitGroup
		for range machines {
			ctx, connected := context.WithCancel(t.Context())
			follow := func(context.Context, []unit.Network) iter.Seq2[views.View, error] {
				if late := time.Since(back); late >= 0 {
					arrivals <- late
					connected()
				}
				return func(yield func(views.View, error) bool) { yield(views.View{}, registry.ErrNoAnswer) }
			}
			h := &Hook{Config: Config{Follow: follow}, env: hook.Env{Log: slog.New(slog.DiscardHandler)}}
			all.Go(func() { h.stream(ctx, []unit.Network{shop}) })
			time.Sleep(time.Microsecond)
		}
		all.Wait()
		close(arrivals)
		bySlot := map[time.Duration]int{}
		for late := range arrivals {
			bySlot[late.Truncate(slot)]++
		}
		for late, n := range bySlot {
			if n > machines/5 || late >= retryMax {
				t.Errorf("%d of %d machines reconnect within %v, after %v", n, machines, slot, late)
			}
		}
	})
}
