package overlayd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/agent/service/overlayd/balancer"
	"github.com/clusterd/clusterd/agent/service/overlayd/tunnel"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

type daemon struct {
	log      *slog.Logger
	problems problems
	starts   starts

	balancer *balancer.Balancer
	proxy    proxyUser
	balanced atomic.Bool // the balancer knows what the kernel has

	plans     stage[tunnel.Plan]
	tunnel    *tunnel.Tunnel
	link      tunnel.Link
	paths     *paths
	responder tunnelprobe.Responder
	pass      uint64
	since     subnetsSince

	ready       stage[request]
	definitions definitions
}

// Run keeps the networks until ctx ends, and then leaves them in place, or until there are none.
func Run(ctx context.Context, stderr io.Writer) (err error) {
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
	k := &daemon{
		log: log, problems: problems{log: log, byPart: map[string][]string{}},
		balancer: balancer.New(log), plans: newStage[tunnel.Plan](), ready: newStage[request](),
	}
	k.paths = newPaths(log, k.plans.wake)
	k.responder.InService = func(a netip.Addr) bool { return !k.balanced.Load() || k.balancer.InService(a) }
	if k.since, err = inheritSubnets(); err != nil {
		return err
	}
	if guard, err := holdGuard(); errors.Is(err, unix.EINVAL) {
		log.Warn("this machine's programs can reach members during a firewall reload", "reason", "the kernel is older than Linux 5.13", "error", err)
	} else if k.problems.note("guard", err) {
		defer guard.CloseLasting()
	}
	process := &userspace{ended: k.plans.wake}
	defer process.close()
	if k.tunnel, err = tunnel.Open(process); err != nil {
		return err
	}
	defer k.tunnel.Close()
	files, err := watchFiles(ctx, overlay.Networks)
	if err != nil {
		return err
	}
	defer files.close()
	if err := k.keep(ctx, files); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	if err = k.tunnel.Remove(); err == nil { // a tunnel that stays keeps its rules
		err = k.definitions.apply(ctx, nil)
	}
	// An error here is not returned, because a restart would meet it again, without end.
	if k.problems.note("removal", errors.Join(err, k.balancer.Apply(nil))) {
		log.Info("tunnel removed", "reason", "no overlay network is left")
	}
	return nil
}

// withoutTime leaves the time to the journal.
func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// keep runs the stages until no file is left.
func (k *daemon) keep(ctx context.Context, files *files) error {
	events, err := tunnel.Subscribe()
	if err != nil {
		return fmt.Errorf("watch links and routes: %w", err)
	}
	defer events.Close()
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer k.responder.Close()
	defer k.proxy.close()
	defer k.paths.running.Wait()
	defer running.Wait()
	defer stop()
	running.Go(func() { k.problems.note("events", events.Run(ctx, tunnel.Concerns, k.plans.wake)) })
	running.Go(func() { k.balancer.Run(ctx) })
	running.Go(func() { k.problems.note("status", k.problems.serve(ctx, k.starting)) })
	running.Go(func() {
		k.plans.run(ctx, func(p tunnel.Plan) bool { return k.problems.note("tunnel", k.connect(ctx, p)) })
	})
	running.Go(func() {
		k.ready.run(ctx, func(r request) bool {
			err := k.definitions.apply(ctx, r.networks)
			if err == nil {
				k.definitions.ruled.Store(r.pass)
				if slices.ContainsFunc(r.networks, func(n network.Named) bool { return n.Pending }) {
					k.plans.urge()
				}
			}
			return ctx.Err() != nil || k.problems.note("definitions", err)
		})
	})
	return k.follow(ctx, files)
}

// follow is the first stage.
func (k *daemon) follow(ctx context.Context, files *files) error {
	var planned []overlay.State
	var plan tunnel.Plan
	for pause := time.Duration(0); !files.none(); {
		states, err := files.list()
		k.problems.note("files", err)
		changed := !slices.EqualFunc(states, planned, sameTunnel)
		if changed {
			k.starts.note(states)
			spared, unread := outside()
			plan, err = tunnel.NewPlan(states, spared...)
			k.problems.note("plan", errors.Join(err, unread))
			tunnel.AddUnreachable(plan) // the next stage retries it, and reports the error
			planned = slices.Clone(states)
		}
		states = slices.DeleteFunc(states, func(s overlay.State) bool { return !plan.Carries(s.Name) })
		var retry time.Time
		proxied := slices.ContainsFunc(states, func(s overlay.State) bool { return s.Own.Ingress })
		k.problems.note("ingress", k.proxy.follow(ctx, proxied, k.balancer.SetProxy, func(err error) { k.problems.note("proxy", err) }))
		if k.problems.note("balancer", k.balancer.Apply(states)) {
			k.balanced.Store(true)
			pause = 0
		} else {
			pause = backoff.Double(pause, retryFirst, retryMax)
			retry = time.Now().Add(pause)
		}
		if changed {
			k.plans.set(plan)
		}
		if err := files.await(ctx, retry); err != nil {
			return err
		}
	}
	return nil
}

// sameTunnel says whether two states differ in nothing that the later stages use.
func sameTunnel(a, b overlay.State) bool {
	return a.Name == b.Name && a.Own == b.Own && a.Range == b.Range && a.RangeShared == b.RangeShared && a.Internal == b.Internal &&
		slices.Equal(a.Blocks, b.Blocks) && slices.Equal(a.Peers, b.Peers)
}

// connect is the second stage.
func (k *daemon) connect(ctx context.Context, plan tunnel.Plan) error {
	mtus, silent := k.paths.results()
	networks, ruled := define(plan.Networks), k.definitions.ruled.Load()
	k.pass++
	k.since = k.since.next(k.pass, networks)
	for i, n := range networks {
		if networks[i].Pending = k.since[n.ID] > ruled; networks[i].Pending {
			plan.Closed = append(plan.Closed, plan.Networks[i].Own.Gateway())
		}
	}
	link, err := k.tunnel.Apply(plan, mtus)
	if link != k.link && link.Index != 0 {
		k.definitions.newLink.Store(true)
		k.log.Info("tunnel is up", "link", network.Tunnel, "mtu", link.MTU, "kernel", link.Kernel)
	}
	if k.link = link; link.Index == 0 {
		return err
	}
	if len(silent) > 0 {
		err = errors.Join(err, k.tunnel.RetryHandshakes(silent))
	}
	err = errors.Join(err, k.responder.Apply(plan.Networks, link.Index))
	for i := range networks {
		networks[i].MTU = link.MTU
	}
	k.ready.set(request{k.pass, networks})
	k.paths.follow(ctx, plan.Open(), link)
	return err
}
