package hostsim

import (
	"bytes"
	"cmp"
	"context"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry/pki"
)

const (
	latency = 2 * time.Millisecond
	// giveUpAfter is how long a request without an answer takes to fail.
	giveUpAfter = 4 * time.Second
)

var errUnreachable = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.EHOSTUNREACH}

// Network connects machines by their IDs. Its fields are set before any process starts.
type Network struct {
	// Passes says whether data gets from one machine to another now.
	Passes func(from, to string) bool
	// StreamTime is how long the body of a request takes that begins now.
	StreamTime func(from, to string) time.Duration

	seed     uint64
	mu       sync.Mutex
	machines map[string]*Machine
}

// NewNetwork returns a network without faults.
func NewNetwork(seed uint64) *Network {
	return &Network{
		Passes: func(_, _ string) bool { return true }, StreamTime: func(_, _ string) time.Duration { return 0 },
		seed: seed, machines: map[string]*Machine{},
	}
}

// Add makes a machine whose files are in dir, which must be on tmpfs.
func (n *Network) Add(id, dir string) *Machine {
	m := &Machine{ID: id, Store: store.New(filepath.Join(dir, "data"), filepath.Join(dir, "run")), network: n}
	added := time.Now()
	m.Leases = fence.Leases{Disk: &fence.Memory{}, Dir: "fence", Clock: func() (fence.Moment, error) { return fence.Moment(time.Since(added)), nil }}
	m.Disk = newDisk(m.Store.Path(), m.Store.Volumes().PoolDir())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machines[id] = m
	return m
}

// draw depends only on the seed, the time and its arguments, and not on the order of calls.
func (n *Network) draw(of ...string) uint64 {
	h := fnv.New64a()
	for _, word := range of {
		h.Write([]byte(word))
	}
	return rand.NewPCG(n.seed^h.Sum64(), uint64(time.Now().UnixNano())).Uint64()
}

func (n *Network) upTo(most time.Duration, of ...string) time.Duration {
	return 1 + time.Duration(n.draw(of...)%uint64(most))
}

// processOn returns nil if nothing runs on a machine.
func (n *Network) processOn(machine string) *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if m := n.machines[machine]; m != nil {
		return m.running.Load()
	}
	return nil
}

// peers is the network as one process sees it.
type peers struct{ *process }

func (p peers) Caller(r *http.Request) string { return r.RemoteAddr }

func (p peers) Connect(_ pki.Dir, machine string, _ func() string) host.Client {
	return client{p.process, machine}
}

func (p peers) Listen(pki.Dir) (func(context.Context, *http.Server), error) {
	return func(ctx context.Context, server *http.Server) {
		p.mu.Lock()
		p.handler, p.serving = server.Handler, ctx
		p.mu.Unlock()
		<-ctx.Done()
		p.mu.Lock()
		p.handler = nil
		p.mu.Unlock()
		p.handlers.Wait()
	}, nil
}

type client struct {
	*process
	to string
}

func (client) CloseIdleConnections() {}

func (c client) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(c.alive, cancel)()
	body := c.takeBody(r)
	if !c.travel(ctx, c.ID, c.to, r) {
		return nil, errUnreachable
	}
	server := c.network.processOn(c.to)
	if server == nil {
		return nil, errUnreachable
	}
	arrived := *r
	arrived.RemoteAddr = c.ID
	select {
	case answer := <-server.handle(&arrived, body):
		if c.travel(ctx, c.to, c.ID, r) && answer != nil {
			return answer, nil
		}
	case <-ctx.Done():
	}
	return nil, errUnreachable
}

// travel says whether a request or its answer arrives.
func (c client) travel(ctx context.Context, from, to string, r *http.Request) bool {
	if !sleep(ctx, c.network.upTo(latency, from, to, r.Method, r.URL.Path)) {
		return false
	}
	if !c.network.Passes(from, to) {
		sleep(ctx, giveUpAfter)
		return false
	}
	return true
}

// takeBody reads all of a request at once. So its end may arrive after its sender has died.
func (c client) takeBody(r *http.Request) *body {
	if r.Body == nil {
		return &body{}
	}
	defer r.Body.Close()
	data, err := io.ReadAll(r.Body)
	if r.GetBody != nil { // it is no stream
		return &body{Reader: *bytes.NewReader(data), awaitEnd: func(context.Context) bool { return true }}
	}
	return &body{Reader: *bytes.NewReader(data), failed: err, awaitEnd: func(ctx context.Context) bool {
		return sleep(ctx, c.network.StreamTime(c.ID, c.to)) && c.travel(ctx, c.ID, c.to, r)
	}}
}

// handle yields nil if the port is closed, or is closed before the handler has answered.
func (p *process) handle(r *http.Request, b *body) <-chan *http.Response {
	answer := make(chan *http.Response, 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	handler, serving := p.handler, p.serving
	if handler == nil {
		close(answer)
		return answer
	}
	p.handlers.Go(func() {
		defer close(answer)
		ctx, cancel := context.WithCancel(serving)
		defer cancel()
		needsDisk := r.URL.Path != "/heartbeat"
		if p.frozenFor() > 0 || needsDisk && !p.has(NoDelay) {
			p.yield(r.RemoteAddr + r.URL.Path)
		}
		w := recorder{httptest.NewRecorder(), cancel}
		b.reading, r.Body = ctx, io.NopCloser(struct{ io.Reader }{b})
		// A kill can wake the handler before it has reached the derived context.
		if handler.ServeHTTP(w, r.WithContext(ctx)); p.alive.Err() == nil && serving.Err() == nil {
			answer <- w.Result()
		}
	})
	return answer
}

// body holds its last byte back until the stream's time has passed.
type body struct {
	bytes.Reader
	failed   error
	reading  context.Context
	awaitEnd func(context.Context) bool
}

func (b *body) Read(p []byte) (int, error) {
	switch rest := b.Len(); {
	case rest == 0:
		return 0, cmp.Or(b.failed, io.EOF)
	case rest > 1:
		p = p[:min(len(p), rest-1)]
	case !b.awaitEnd(b.reading):
		return 0, io.ErrUnexpectedEOF
	}
	return b.Reader.Read(p)
}

type recorder struct {
	*httptest.ResponseRecorder
	endReading func()
}

// SetReadDeadline knows only deadlines that have passed.
func (r recorder) SetReadDeadline(at time.Time) error {
	if !at.IsZero() && !at.After(time.Now()) {
		r.endReading()
	}
	return nil
}
