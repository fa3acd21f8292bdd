package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

var (
	errInstanceLeft = errors.New("the instance has stopped, or its machine is dead")
	errStreamEnded  = errors.New("the instance is stopping")
	errDial         = errors.New("not reached")
)

type instanceKey struct {
	ingress.InstanceID
	address netip.AddrPort
	https   bool
	byUnit  bool

	proxyProtocol route.ProxyProtocol
}

// instance has the connections to an instance, and the requests that it has under way.
type instance struct {
	instanceKey
	p        *Proxy
	hostPort string
	busy     atomic.Int64 // flights that are not streams
	avoided  atomic.Bool  // since a dial failed, until one succeeds
	relayed  bool         // as in the table; only updates touch it
	encrypts atomic.Bool  // it is called through the receiver of its machine

	// These are as in the table, and the last two are as in the last question about its run.
	trial                               atomic.Int64
	isUnproven, isEnding, needsVisitors atomic.Bool

	isOnThisMachine func() bool

	mu         sync.Mutex
	ready      bool
	flights    map[*flight]struct{}
	http1, h2c *http.Transport // made at their first use
}

// passenger is a request, or a connection of a TCP route. Its methods are called during its flight,
// from other goroutines.
type passenger interface {
	// mustEnd reports whether a new table forbids what an earlier one has admitted.
	mustEnd(*routing) bool
	// isIdle reports whether a drain need not wait for it, although it is no stream.
	isIdle(grace time.Duration) bool
}

// flight is one attempt to pass a request or a connection to an instance.
type flight struct {
	of        passenger
	to        *instance
	transport *http.Transport
	cancel    context.CancelCauseFunc
	stream    bool // a WebSocket or an event stream; guarded by to.mu
}

func (p *Proxy) newInstance(key instanceKey) *instance {
	isOwn := sync.OnceValue(func() bool { return p.isOwn(key.address) })
	return &instance{instanceKey: key, p: p, hostPort: key.address.String(), isOnThisMachine: isOwn}
}

func (i *instance) setTrial(from ingress.Instance) {
	if i.trial.Swap(from.Trial) != from.Trial {
		i.isEnding.Store(false)
		i.needsVisitors.Store(false)
	}
	i.isUnproven.Store(from.IsUnproven)
}

// begin returns nil if the instance has been withdrawn.
func (i *instance) begin(of passenger, isGRPC bool, cancel context.CancelCauseFunc) *flight {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.ready {
		return nil
	}
	if i.flights == nil {
		i.flights = map[*flight]struct{}{}
		i.http1, i.h2c = i.newTransports()
	}
	f := &flight{of: of, to: i, transport: i.http1, cancel: cancel}
	if isGRPC {
		f.transport = i.h2c
	}
	i.flights[f] = struct{}{}
	i.busy.Add(1)
	return f
}

func (f *flight) becomeStream() {
	f.to.mu.Lock()
	defer f.to.mu.Unlock()
	f.stream = true
	f.to.busy.Add(-1)
}

func (f *flight) end() {
	f.cancel(nil)
	i := f.to
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.flights, f)
	if !f.stream {
		i.busy.Add(-1)
	}
	if !i.ready {
		f.transport.CloseIdleConnections()
	}
}

func (i *instance) setReady(ready bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.ready && !ready && i.flights != nil {
		i.http1.CloseIdleConnections()
		i.h2c.CloseIdleConnections()
	}
	i.ready = ready
}

func (i *instance) isReady() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.ready
}

// cancel cancels the flights that match, and returns how many flights there are in all.
func (i *instance) cancel(cause error, match func(*flight) bool) int {
	i.mu.Lock()
	defer i.mu.Unlock()
	for f := range i.flights {
		if match(f) {
			f.cancel(cause)
		}
	}
	return len(i.flights)
}

func (i *instance) newTransports() (http1, http2 *http.Transport) {
	http1 = i.newTransport()
	http1.DialContext = i.dialHTTP1
	http2 = i.newTransport()
	http2.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: grpcWindow}
	http2.Protocols = new(http.Protocols)
	http2.Protocols.SetUnencryptedHTTP2(!i.https)
	if i.https {
		http2.Protocols.SetHTTP2(true)
		http1.DialTLSContext = i.dialTLS("http/1.1")
		http2.DialTLSContext = i.dialTLS("h2")
	}
	return http1, http2
}

func (i *instance) newTransport() *http.Transport {
	return &http.Transport{
		DialContext:            i.dial,
		DisableCompression:     true,
		MaxIdleConnsPerHost:    1024,
		IdleConnTimeout:        i.p.limits.instanceIdle,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: 4 * headerBytesMax,
	}
}

func (i *instance) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	conn, err := i.connect(ctx)
	if err == nil {
		return conn, nil
	}
	if ctx.Err() == nil && i.avoided.CompareAndSwap(false, true) {
		go i.probe()
	}
	return nil, fmt.Errorf("%w: %w", errDial, err)
}

func (i *instance) dialHTTP1(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := i.dial(ctx, network, address)
	if err == nil {
		conn.(*link).readsFirst = true
	}
	return conn, err
}

// probe dials until the instance answers or is withdrawn, so that no request has to find that out.
func (i *instance) probe() {
	defer i.p.wake()
	defer i.avoided.Store(false)
	pauses := backoff.Backoff{First: 10 * time.Millisecond, Max: 500 * time.Millisecond, NoJitter: true}
	for i.isReady() {
		time.Sleep(pauses.Next())
		if conn, err := i.dial(context.Background(), "", ""); err == nil {
			conn.Close()
			return
		}
	}
}

// leastBusy returns the instance with the fewest requests under way; equal ones take turns.
// It returns last only if there is no other.
func (t *target) leastBusy(among []*instance, last *instance) (best *instance) {
	var start uint64
	var least int64
	if len(among) > 1 { // or the requests of sticky visitors would use up the turns of some instances
		start = t.turn.Add(1)
	}
	for n := range uint64(len(among)) {
		i := among[(start+n)%uint64(len(among))]
		if i.avoided.Load() {
			continue
		}
		busy := i.busy.Load()
		if i == last {
			busy = 1 << 62
		}
		if best == nil || busy < least {
			best, least = i, busy
		}
		if least == 0 {
			break
		}
	}
	return best
}
