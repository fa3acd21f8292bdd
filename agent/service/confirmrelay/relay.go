package confirmrelay

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	// silenceMax is how long a primary's kernel may acknowledge nothing before the connection is dead.
	silenceMax = 3 * time.Second
	// clientsMax bounds the clients that are kept, since primaries change and datasets end.
	clientsMax = 4096
)

// Primaries makes the clients for other machines.
type Primaries interface {
	Connect(own pki.Dir, machine string, address func() string) host.Client
}

// Relay is the http.Handler for the proxy's calls.
type Relay struct {
	http.ServeMux
	primaries Primaries
	own       pki.Dir

	mu      sync.Mutex
	clients map[destination]host.Client
}

// destination has a client of its own. The proxy makes one call and one check at a time for a
// dataset, so each keeps at most two connections open.
type destination struct{ dataset, primary, address string }

// New returns a relay that calls with the certificate in own.
func New(primaries Primaries, own pki.Dir) *Relay {
	r := &Relay{primaries: primaries, own: own, clients: map[destination]host.Client{}}
	r.HandleFunc(confirm.Pattern, r.forward)
	r.HandleFunc(confirm.CheckPattern, r.forward)
	return r
}

func (r *Relay) forward(w http.ResponseWriter, call *http.Request) {
	to := destination{call.PathValue("name"), call.Header.Get(ingress.PrimaryHeader), call.Header.Get(ingress.AddressHeader)}
	asked, err := confirm.Read(call)
	if err != nil || !to.isValid() {
		http.Error(w, "the call needs a dataset, a stretch, a primary and its address", http.StatusBadRequest)
		return
	}
	ctx := httptrace.WithClientTrace(call.Context(), &httptrace.ClientTrace{GotConn: watchForSilence})
	result, err := confirm.Ask(ctx, r.client(to), asked)
	confirm.Answer(w, result, err)
}

// isValid also keeps the dataset's name from leading to another call of the primary.
func (d destination) isValid() bool {
	return run.IsName(d.dataset) && d.primary != "" && d.address != ""
}

func (r *Relay) client(to destination) host.Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.clients[to]; known != nil {
		return known
	}
	if len(r.clients) >= clientsMax {
		for _, c := range r.clients {
			c.CloseIdleConnections()
		}
		clear(r.clients)
	}
	r.clients[to] = r.primaries.Connect(r.own, to.primary, func() string { return to.address })
	return r.clients[to]
}

// watchForSilence has the kernel end a connection whose other end is gone. A timeout for the call
// could not tell that from a primary that waits for its standbys.
func watchForSilence(got httptrace.GotConnInfo) {
	conn := got.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	// These fail only for a closed connection, which the call notices.
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: int(silenceMax / time.Second)})
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silenceMax.Milliseconds()))
		})
	}
}
