package drains

import (
	"context"
	"io"
	"iter"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func (h handlers) drainHere(r *handler.Request) error {
	u, err := r.UnitName()
	if err != nil {
		return err
	}
	c := ingress.InstanceID{Unit: u, Machine: registry.MachineID(r.PathValue("machine"))}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) { return 0, send(out, askProxy(ctx, h.proxy, c)) })
}

// askProxy yields the lines of [ingress.LocalDrainCall]. The proxy is silent while requests are
// under way, so another call shows at each beat that it doesn't hang.
func askProxy(ctx context.Context, proxy *api.Client, c ingress.InstanceID) iter.Seq2[ingress.Draining, error] {
	return func(yield func(ingress.Draining, error) bool) {
		if proxy == nil {
			yield(ingress.Draining{}, control.RunsNothing())
			return
		}
		if err := rpc.Send(ctx, proxy, ingress.WithdrawnCall, c); err != nil {
			yield(ingress.Draining{}, err)
			return
		}
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var result error
		asking.Go(func() {
			defer cancel()
			result = rpc.Send(ctx, proxy, ingress.DrainedCall, c)
		})
		for answers := true; ; {
			if answers && !yield(ingress.Draining{}, nil) {
				return
			}
			if !backoff.Sleep(ctx, ingress.DrainBeat) {
				break
			}
			_, err := rpc.Do(ctx, proxy, ingress.StatusCall, api.None{})
			answers = err == nil
		}
		asking.Wait()
		yield(ingress.Draining{Drained: result == nil}, result)
	}
}
