package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/clusterd/clusterd/registry"
)

// Connection is a way to an etcd cluster: over the network, or to the member in
// this process. It carries what clientv3 has no call for, too.
type Connection struct {
	Client *clientv3.Client
	KV     etcdserverpb.KVClient
	Watch  etcdserverpb.WatchClient
	Lease  etcdserverpb.LeaseClient
	// HasLeader says whether the other side knows an etcd leader; for a connection
	// over the network it is always true: there, calls that need a leader fail
	// instead.
	HasLeader func() bool

	toGates bool              // false: the other side is etcd itself; see Store.Watch
	stall   *stallWatch       // nil: the other side is not in this process
	lines   *lines            // nil: gRPC connects by itself
	alive   chan *aliveStream // those that are open and not in use
	opsMax  int               // of a transaction
	where   string            // for errors
	fix     string
	room    string // how to make room in a full etcd, if this side knows who runs it
}

// Dial prepares a connection to gates (host:port, or unix:PATH), with
// secure as the client's side of mutual TLS; nil means no TLS, for unix sockets
// only. It does not wait for an answer. With several endpoints each call goes to the
// next one, so that one that is dead is left for another within seconds.
func Dial(endpoints []string, secure *tls.Config) (*Connection, error) {
	var l *lines
	var options []grpc.DialOption
	if !slices.ContainsFunc(endpoints, func(e string) bool { return strings.HasPrefix(e, "unix:") }) {
		l = &lines{to: map[string]net.Conn{}}
		options = append(options, grpc.WithContextDialer(l.dial))
	}
	conn, err := dial(context.Background(), endpoints, Access{TLS: secure}, options...)
	if err == nil {
		conn.toGates = true
		conn.lines = l
	}
	return conn, err
}

// Access is what an outside etcd requires of its clients.
type Access struct {
	TLS            *tls.Config // the client's side; with a certificate if etcd wants one
	User, Password string      // a user in etcd itself; empty: none
}

// DialAs prepares a connection as Dial does, to an etcd run by others. If there
// is a user, it logs in first: a wrong name or password is ErrRefused, and no
// answer is ErrNoAnswer.
func DialAs(endpoints []string, a Access) (*Connection, error) {
	ctx, tries := withAttempts(context.Background())
	conn, err := dial(ctx, endpoints, a)
	if err == nil {
		conn.fix += ", and that EtcdCA= and EtcdCert= are correct"
		conn.room = "have its administrator free space and run etcdctl alarm disarm: "
		return conn, nil
	}
	where := strings.Join(endpoints, ", ")
	if classify(err) != registry.ErrRefused {
		if tries.last != nil {
			err = tries.last
		}
		return nil, fmt.Errorf("log in to etcd: %w: %s: %s; check that they are up and reachable from here", registry.ErrNoAnswer, where, reason(err))
	}
	return nil, fmt.Errorf("log in to etcd at %s as %s: %w: %s", where, a.User, registry.ErrRefused, reason(err))
}

func dial(ctx context.Context, endpoints []string, a Access, more ...grpc.DialOption) (*Connection, error) {
	secure := a.TLS
	urls := make([]string, len(endpoints))
	for i, e := range endpoints {
		unix := strings.HasPrefix(e, "unix:")
		if secure == nil && !unix {
			return nil, fmt.Errorf("dial etcd at %s: no client certificate; without TLS only unix:PATH is accepted", e)
		}
		if urls[i] = e; !unix && !strings.Contains(e, "://") {
			urls[i] = "https://" + e
		}
	}
	client, err := clientv3.New(clientv3.Config{
		Context:               ctx,
		Endpoints:             urls,
		TLS:                   secure,
		Username:              a.User,
		Password:              a.Password,
		DialTimeout:           callTimeout,      // of logging in; nothing else waits for a connection
		DialKeepAliveTime:     10 * time.Second, // the least that gRPC accepts
		DialKeepAliveTimeout:  3 * time.Second,  // also TCP_USER_TIMEOUT: a connection without acknowledgements for this long is dead
		PermitWithoutStream:   false,
		Logger:                zap.NewNop(), // it would log each attempt to log in; the errors of calls say the same
		BackoffWaitBetween:    50 * time.Millisecond,
		BackoffJitterFraction: 0.5,
		DialOptions: append(more,
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3, MaxDelay: 5 * time.Second},
				MinConnectTimeout: 3 * time.Second,
			}),
			grpc.WithChainUnaryInterceptor(noteAttempt),
			grpc.WithInitialWindowSize(WindowBytes),
			grpc.WithInitialConnWindowSize(WindowBytes),
		),
	})
	if err != nil {
		return nil, fmt.Errorf("dial etcd at %s: %w", strings.Join(endpoints, ", "), err)
	}
	return &Connection{
		Client:    client,
		KV:        clientv3.RetryKVClient(client),
		Watch:     etcdserverpb.NewWatchClient(client.ActiveConnection()),
		Lease:     clientv3.RetryLeaseClient(client),
		HasLeader: func() bool { return true },
		alive:     make(chan *aliveStream, keepAliveKept),
		opsMax:    registry.OpsMin, // etcd's own limit is 128, unless it is configured otherwise
		where:     strings.Join(endpoints, ", "),
		fix:       "check that they are up and reachable from here",
	}, nil
}

// WindowBytes is how much either side of a connection may send ahead. If it were
// not set, gRPC would measure what is best, and ask the other side after each of
// the small messages that a watch consists of.
const WindowBytes = 4 << 20

// SetEndpoints replaces the endpoints (host:port) of a connection made by Dial. Calls
// that are under way to a former one fail, and watches go on at another.
func (c *Connection) SetEndpoints(endpoints []string) {
	urls := make([]string, len(endpoints))
	for i, e := range endpoints {
		urls[i] = "https://" + e
	}
	c.Client.SetEndpoints(urls...)
	if c.lines != nil {
		c.lines.keepOnly(endpoints)
	}
}

// Close ends the connection and everything that goes over it.
func (c *Connection) Close() error { return c.Client.Close() }

// attempts keeps why the last attempt of a call failed: etcd's client tries
// again until the deadline, and would then report only the deadline.
type attempts struct{ last error }

type attemptsKey struct{}

func withAttempts(ctx context.Context) (context.Context, *attempts) {
	a := new(attempts)
	return context.WithValue(ctx, attemptsKey{}, a), a
}

func noteAttempt(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := invoke(ctx, method, req, reply, cc, opts...)
	a, ok := ctx.Value(attemptsKey{}).(*attempts)
	if !ok || err == nil {
		return err
	}
	if _, cause, known := strings.Cut(err.Error(), "latest balancer error: "); known {
		a.last = errors.New(cause) // the call waited for a connection all the time
	} else if ctx.Err() == nil {
		a.last = err
	}
	return err
}

// lines are the TCP connections to gates, the last one to each. gRPC lets calls and watches go on
// over one whose endpoint was taken away. If that gate has another address, they would wait for
// seconds, until TCP gives up.
type lines struct {
	mu sync.Mutex
	to map[string]net.Conn // by host:port
}

// dial returns the connection as it is: only then does gRPC set its timeouts.
func (l *lines) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to[address] = conn
	return conn, nil
}

// keepOnly closes those that lead elsewhere.
func (l *lines) keepOnly(endpoints []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for address, conn := range l.to {
		if !slices.Contains(endpoints, address) {
			conn.Close()
			delete(l.to, address)
		}
	}
}
