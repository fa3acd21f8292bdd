package drains

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

type handlers struct {
	*control.Env
	remote *control.Remote
	proxy  *api.Client
}

// Routes are the calls of a drain. proxy is this machine's; nil: it runs no units.
func Routes(e *control.Env, remote *control.Remote, proxy *api.Client) []handler.Route {
	h := handlers{e, remote, proxy}
	return []handler.Route{handler.Raw(ingress.DrainCall, h.drain), handler.Raw(ingress.LocalDrainCall, h.drainHere)}
}

// source is what one ingress machine says of a drain, until ctx ends.
type source struct {
	hostname string
	lines    func(context.Context) iter.Seq2[ingress.Draining, error]
}

func (h handlers) drain(r *handler.Request) error {
	u, err := r.UnitName()
	if err != nil {
		return err
	}
	sources := h.sources(h.Cached(), ingress.InstanceID{Unit: u, Machine: registry.MachineID(r.Caller.ID.Name)})
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) { return 0, send(out, gather(ctx, sources)) })
}

// sources are the ingress machines that can be asked.
func (h handlers) sources(p *status.Snapshot, c ingress.InstanceID) (all []source) {
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	if settings == nil {
		return nil
	}
	for _, m := range p.AllMachines(nil) {
		if info := p.Machine(m.ID); !info.Reachable() || !settings.Selects(m.ID, info.Record, m.Metadata) {
			continue
		}
		client, err := h.remote.Peer(p, m.ID)
		all = append(all, source{m.Hostname, func(ctx context.Context) iter.Seq2[ingress.Draining, error] {
			switch {
			case m.ID == h.Machine:
				return askProxy(ctx, h.proxy, c)
			case err != nil:
				return func(yield func(ingress.Draining, error) bool) { yield(ingress.Draining{}, err) }
			}
			return rpc.Lines(ctx, client, rpc.At(ingress.LocalDrainCall, string(c.Machine), string(c.Unit)), api.None{},
				"drain "+string(c.Unit))
		}})
	}
	return all
}

// phase is how far one ingress machine is.
type phase int

const (
	waiting phase = iota
	busy
	drained
	late
)

// follow reports a machine's phases after waiting.
func (s source) follow(ctx context.Context, report func(phase)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(ingress.WithdrawMax, cancel)
	defer silence.Stop()
	for d, err := range s.lines(ctx) {
		switch {
		case err != nil:
		case d.Drained:
			report(drained)
			return
		default:
			silence.Reset(ingress.WithdrawMax)
			report(busy)
		}
	}
	report(late)
}

// gather yields the progress of all machines at each beat, when the first is busy, and at the end.
func gather(ctx context.Context, sources []source) iter.Seq2[ingress.Drain, error] {
	return func(yield func(ingress.Drain, error) bool) {
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithTimeout(ctx, ingress.DrainMax)
		defer cancel()
		type change struct {
			source int
			phase  phase
		}
		changes, phases := make(chan change), make([]phase, len(sources))
		for i, s := range sources {
			asking.Go(func() {
				s.follow(ctx, func(p phase) {
					select {
					case changes <- change{i, p}:
					case <-ctx.Done():
					}
				})
			})
		}
		beat := time.NewTicker(ingress.DrainBeat)
		defer beat.Stop()
		for open, tell := len(sources), true; ; {
			if (tell || open == 0) && !yield(progress(sources, phases), nil) || open == 0 {
				return
			}
			select {
			case <-ctx.Done():
				yield(ingress.Drain{}, handler.CutShort(ctx))
				return
			case <-beat.C:
				tell = true
			case c := <-changes:
				tell = c.phase == busy && !slices.Contains(phases, busy)
				if phases[c.source] = c.phase; c.phase != busy {
					open--
				}
			}
		}
	}
}

func progress(sources []source, phases []phase) ingress.Drain {
	var names [late + 1][]string
	for i, p := range phases {
		names[p] = append(names[p], sources[i].hostname)
	}
	return ingress.Drain{Waiting: names[waiting], Busy: names[busy], Late: names[late]}
}

func send[Line any](out io.Writer, lines iter.Seq2[Line, error]) error {
	encoder := json.NewEncoder(out)
	for line, err := range lines {
		if err == nil {
			err = encoder.Encode(line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
