package overlayd

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/agent/service/overlayd/tunnel"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// probeInterval costs about as many packets as WireGuard's keepalives do.
	probeInterval    = time.Minute
	probesAtOnce     = 64
	handshakeRetries = 2
)

// paths probes the way to each peer: when it appears, and then at each probeInterval.
type paths struct {
	log     *slog.Logger
	changed func()
	slots   chan struct{}
	retries *rate.Limiter // of handshakes; many silent peers have another cause, and each retry is costly
	watched map[path]context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	mtus   map[wgtypes.Key]int
	silent map[wgtypes.Key]bool // new peers that have not answered
}

// path is all that a probe's result depends on.
type path struct {
	key                wgtypes.Key
	hostname           string
	from, to, endpoint netip.Addr
	link               tunnel.Link
}

func newPaths(log *slog.Logger, changed func()) *paths {
	return &paths{
		log: log, changed: changed, slots: make(chan struct{}, probesAtOnce), retries: rate.NewLimiter(0.2, 16),
		mtus: map[wgtypes.Key]int{}, silent: map[wgtypes.Key]bool{},
	}
}

// follow probes exactly the plan's living peers from now on, until ctx ends.
func (p *paths) follow(ctx context.Context, plan tunnel.Plan, link tunnel.Link) {
	before := p.watched
	p.watched = map[path]context.CancelFunc{}
	for key, peer := range plan.Peers {
		if peer.Lost {
			continue
		}
		r := peer.Routes[0]
		way := path{key, peer.Hostname, r.Source, r.MachineSubnet.Addr().Next(), peer.Endpoint.Addr(), link}
		if p.watched[way] = before[way]; p.watched[way] == nil {
			ctx, stop := context.WithCancel(ctx)
			p.watched[way] = stop
			p.running.Go(func() { p.watch(ctx, way) })
		}
		delete(before, way)
	}
	for _, stop := range before {
		stop()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mtus, func(key wgtypes.Key, _ int) bool { return plan.Peers[key].Routes == nil })
}

// results returns the peers' MTUs, and those that have been silent since the last call.
func (p *paths) results() (mtus map[wgtypes.Key]int, silent map[wgtypes.Key]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	silent, p.silent = p.silent, map[wgtypes.Key]bool{}
	return maps.Clone(p.mtus), silent
}

func (p *paths) watch(ctx context.Context, way path) {
	for pause, retries := time.Duration(0), handshakeRetries; ; {
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		m, err := tunnelprobe.Measure(ctx, way.from, way.to, way.link.MTU)
		<-p.slots
		unanswered := errors.Is(err, os.ErrDeadlineExceeded)
		if pause = backoff.Double(pause, retryFirst, probeInterval); unanswered {
			pause = max(pause, 200*time.Millisecond)
		}
		wait := pause
		if err == nil {
			p.found(way, tunnel.Confirm(way.endpoint, m.MTU))
			pause, retries, wait = 0, 0, probeInterval
		}
		if !backoff.Sleep(ctx, backoff.Jitter(wait)) { // the peer does the same, and must not do it at the same moment
			return
		}
		if unanswered && retries > 0 && p.retries.Allow() {
			retries--
			p.mu.Lock()
			p.silent[way.key] = true
			p.mu.Unlock()
			p.changed()
		}
	}
}

func (p *paths) found(way path, mtu int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.mtus[way.key]
	if before == mtu {
		return
	}
	if before != 0 || mtu < way.link.MTU {
		p.log.Info("path MTU changed", "machine", way.hostname, "mtu", mtu)
	}
	p.mtus[way.key] = mtu
	p.changed()
}
