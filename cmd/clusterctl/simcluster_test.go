//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

// simCluster runs the real API servers, engine, agents and keepers of volumes under synctest. The
// registry, the network, systemd and btrfs are models. m1 is the control machine.
type simCluster struct {
	*testing.T
	root      string
	store     *mem.Store
	authority *pki.Authority
	keepers   *hostsim.Network
	admin     *api.Client
	machines  map[string]*simMachine
	journal   simJournal

	mu         sync.Mutex
	listeners  map[string]*simListener // by address
	offSince   map[registry.MachineID]time.Time
	lackedCall string        // the path of a call that the server does not know
	lostCall   string        // the path of a call that gets no answer
	streaming  time.Duration // how long a stream between keepers takes
}

const simControl = "10.0.0.1:7421"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newSimCluster(t *testing.T, root string) *simCluster {
	c := &simCluster{T: t, root: root, store: mem.New(mem.Options{}), keepers: hostsim.NewNetwork(1),
		authority: must(pki.NewAuthority("test", "cluster", time.Now())), machines: map[string]*simMachine{},
		listeners: map[string]*simListener{}, offSince: map[registry.MachineID]time.Time{}}
	c.keepers.StreamTime = func(_, _ string) time.Duration {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.streaming
	}
	c.admin = c.client(simControl, c.credentials(pki.Admin, "ann").ClientTLS(pki.Control))
	httpClientOf(c.admin).Transport = lossyTransport{c, httpClientOf(c.admin).Transport}
	c.put(registry.ClusterKey, registry.Encode(&registry.Cluster{Version: 1, Id: "test", Epoch: 1}))
	c.put(registry.MemberKey(c.machine("m1").id), registry.Encode(&registry.Member{Promoted: true}))
	t.Cleanup(func() {
		for _, m := range c.machines {
			m.powerOff()
		}
		time.Sleep(time.Hour) // for all timeouts
	})
	for _, name := range []string{"m1", "m2", "m3"} {
		c.machine(name).boot()
	}
	return c
}

func (c *simCluster) machine(name string) *simMachine {
	if c.machines[name] == nil {
		id := strings.Repeat(name[1:], 32)
		c.machines[name] = &simMachine{cluster: c, name: name, id: registry.MachineID(id), address: "10.0.0." + name[1:], disk: c.keepers.Add(id, filepath.Join(c.root, name))}
	}
	return c.machines[name]
}

func (c *simCluster) locked(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *simCluster) put(key string, value []byte) {
	must(c.store.Commit(c.Context(), nil, []registry.Op{{Key: key, Value: value}}))
}

// restoreRegistry replaces the registry with a backup of its present state.
func (c *simCluster) restoreRegistry() {
	all := must(c.store.Range(c.Context(), registry.Everything()))
	ops, _, err := backup.Cluster{Cluster: snapshot.Cluster{Header: snapshot.Header{Revision: all.Revision}, Records: all.Records}}.Restored(time.Now())
	c.store = mem.New(mem.Options{})
	for part := range slices.Chunk(must(ops, err), registry.OpsMin) {
		must(c.store.Commit(c.Context(), nil, part))
	}
	for _, name := range []string{"m1", "m2", "m3"} {
		if m := c.machine(name); m.systemd != nil {
			m.stopClusterd(registry.ErrRestored)
			m.startClusterd()
		}
	}
}

// Liveness and Unheard are gossip, which needs some seconds to miss a machine.
func (c *simCluster) Liveness(id registry.MachineID) engine.Liveness {
	if since := c.Unheard(id); !since.IsZero() && time.Since(since) > 4*time.Second {
		return engine.Dead
	}
	return engine.Alive
}

func (c *simCluster) Confirm(id registry.MachineID, _ time.Time) bool { return c.Unheard(id).IsZero() }

func (c *simCluster) Unheard(id registry.MachineID) (since time.Time) {
	c.locked(func() { since = c.offSince[id] })
	return since
}

func (c *simCluster) credentials(role pki.Role, name string, hosts ...string) *pki.Credentials {
	cert, key, err := c.authority.NewCertificate(pki.Identity{Cluster: "test", Role: role, Name: name}, hosts, time.Now())
	return must(pki.NewCredentials(c.authority.CertificatePEM(), cert, must(key, err)))
}

// httpClientOf reaches into a client: an option for tests would have to stay in the public API for ever.
func httpClientOf(client *api.Client) *http.Client {
	return (*http.Client)(reflect.ValueOf(client).Elem().FieldByName("endpoints").Index(0).FieldByName("http").UnsafePointer())
}

// client calls a listener of this cluster, and opens no socket.
func (c *simCluster) client(address string, config *tls.Config) *api.Client {
	endpoint := "unix:///" + address
	if config != nil {
		endpoint = "https://" + address
	}
	client := must(api.Dial(endpoint, config))
	httpClientOf(client).Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) { return c.dial(address) }
	return client
}

type lossyTransport struct {
	cluster *simCluster
	http.RoundTripper
}

func (l lossyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(1009 * time.Microsecond) // the cluster comes to rest between two calls, so that no answer depends on the scheduler
	var lost, lacked string
	l.cluster.locked(func() { lost, lacked = l.cluster.lostCall, l.cluster.lackedCall })
	if r.URL.Path == api.PathPrefix+lacked {
		r = r.Clone(r.Context())
		r.URL.Path += "-of-a-later-release"
	}
	if r.URL.Path == api.PathPrefix+lost {
		return nil, syscall.ECONNRESET
	}
	return l.RoundTripper.RoundTrip(r)
}

type simListener struct {
	open     context.Context
	close    context.CancelFunc
	arriving chan net.Conn
}

func (c *simCluster) listen(ctx context.Context, address string) net.Listener {
	l := &simListener{arriving: make(chan net.Conn)}
	l.open, l.close = context.WithCancel(ctx)
	c.locked(func() { c.listeners[address] = l })
	return l
}

func (l *simListener) Addr() net.Addr { return &net.UnixAddr{} }
func (l *simListener) Close() error   { l.close(); return nil }

func (l *simListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.arriving:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (c *simCluster) dial(address string) (net.Conn, error) {
	var l *simListener
	c.locked(func() { l = c.listeners[address] })
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	if l == nil {
		return nil, refused
	}
	client, near := net.Pipe()
	server, far := net.Pipe()
	select {
	case l.arriving <- server:
	case <-l.open.Done():
		return nil, refused
	}
	context.AfterFunc(l.open, func() { near.Close(); far.Close() })
	go forward(near, far)
	go forward(far, near)
	return client, nil
}

// forward buffers as a socket does. A write that blocks under a mutex would stop the fake clock.
func forward(from io.Reader, to io.WriteCloser) {
	queue := make(chan []byte, 256)
	defer close(queue)
	go func() {
		defer to.Close()
		for data := range queue {
			_, _ = to.Write(data) // the other direction notices the end
		}
	}()
	for buffer := make([]byte, 16<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		queue <- slices.Clone(buffer[:n])
	}
}
