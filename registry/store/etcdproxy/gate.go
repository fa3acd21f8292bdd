package etcdproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Bounds of what one machine may use.
const (
	requestBytesMax   = 2 << 20 // etcd itself takes 1.5 MiB
	streamsMax        = 64      // at once, over all connections of a machine
	watchesMax        = 64      // on one stream
	leasesMax         = 32      // known here at once
	leaseSecondsMax   = 24 * 60 * 60
	leaderlessFor     = 3 * time.Second // before streams that need an etcd leader end
	leaderlessCheck   = time.Second
	connectionTimeout = 10 * time.Second
	readBuffer        = 4 << 10     // for each of ten thousand connections, on which little arrives
	writeBuffer       = 16 << 10    // as much as TLS seals at once
	tellAgain         = time.Minute // before the same refusal is logged again
	toldMax           = 1000
)

// Config is what a Gate needs; all fields but Rights are required.
type Config struct {
	Backend *etcd.Connection
	Prefix  string // the prefix of the cluster's keys
	// TLS holds the gate's certificate, and says how client certificates are verified:
	// by ClientCAs, or by VerifyConnection. The gate itself requires a client
	// certificate and TLS 1.3.
	TLS *tls.Config
	// Identify says which machine a verified certificate belongs to. An error refuses
	// the call, except ErrNoAnswer, after which the client tries again.
	Identify func(tls.ConnectionState) (registry.MachineID, error)
	// Rights are MachineRights if nil.
	Rights func(registry.MachineID) Rights
	Log    *slog.Logger
}

// Gate is etcd's API for machines.
type Gate struct {
	config Config
	server *grpc.Server
	leases leases
	feed   *feed
	ended  context.Context
	end    context.CancelFunc

	mu      sync.Mutex
	streams map[registry.MachineID]*streams
	lost    context.Context      // not tied to a call: it ends when there is no etcd leader
	lose    context.CancelFunc   // ends lost
	told    map[string]time.Time // refusals logged lately
}

// New makes a gate; Serve runs it.
func New(c Config) (*Gate, error) {
	if c.TLS == nil || c.TLS.ClientCAs == nil && c.TLS.VerifyConnection == nil {
		return nil, errors.New("make gate: no CA to verify clients' certificates")
	}
	if c.Rights == nil {
		c.Rights = MachineRights
	}
	secure := c.TLS.Clone()
	secure.MinVersion = tls.VersionTLS13
	secure.ClientAuth = tls.RequireAnyClientCert
	if secure.ClientCAs != nil {
		secure.ClientAuth = tls.RequireAndVerifyClientCert
	}
	g := &Gate{
		config:  c,
		feed:    newFeed(c.Backend, under(c.Prefix, registry.Everything()), c.Log),
		streams: make(map[registry.MachineID]*streams),
		told:    make(map[string]time.Time),
		leases:  leases{seen: make(map[registry.MachineID]map[int64]time.Time), swept: time.Now()},
	}
	g.ended, g.end = context.WithCancel(context.Background())
	g.lost, g.lose = context.WithCancel(context.Background())
	g.server = grpc.NewServer(
		grpc.Creds(newTurnstile(credentials.NewTLS(secure))),
		grpc.UnaryInterceptor(g.admitCall),
		grpc.StreamInterceptor(g.admitStream),
		grpc.MaxRecvMsgSize(requestBytesMax),
		grpc.MaxConcurrentStreams(streamsMax),
		grpc.ConnectionTimeout(connectionTimeout),
		grpc.InitialWindowSize(etcd.WindowBytes),
		grpc.InitialConnWindowSize(etcd.WindowBytes),
		grpc.ReadBufferSize(readBuffer),
		grpc.WriteBufferSize(writeBuffer),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
	)
	etcdserverpb.RegisterKVServer(g.server, &keys{gate: g})
	etcdserverpb.RegisterWatchServer(g.server, &watches{gate: g})
	etcdserverpb.RegisterLeaseServer(g.server, &leaseServer{gate: g})
	return g, nil
}

// Serve answers machines on l until Stop, which makes it return nil. It closes l. When
// the registry was restored, it returns registry.ErrRestored: machines have to hear
// that from a gate that has started again.
func (g *Gate) Serve(l net.Listener) error {
	var running sync.WaitGroup
	running.Go(g.watchLeader)
	var restored error
	running.Go(func() {
		if restored = g.feed.run(g.ended); restored != nil {
			g.Stop()
		}
	})
	err := g.server.Serve(l)
	g.end()
	running.Wait()
	if err = errors.Join(err, restored); err != nil {
		return fmt.Errorf("serve gate at %s: %w", l.Addr(), err)
	}
	return nil
}

// Stop ends all connections.
func (g *Gate) Stop() {
	g.end()
	g.server.Stop()
}

// watchLeader ends the streams of clients that asked for that (etcd's clients
// do, to find another member) when this side of the cluster has no etcd leader,
// or etcd itself is out of reach.
func (g *Gate) watchLeader() {
	var missing time.Duration
	for backoff.SleepToNext(g.ended, leaderlessCheck) {
		if g.config.Backend.HasLeader() && g.feed.following.Load() {
			missing = 0
			continue
		}
		if missing += leaderlessCheck; missing >= leaderlessFor {
			g.mu.Lock()
			g.lose()
			g.lost, g.lose = context.WithCancel(context.Background())
			g.mu.Unlock()
		}
	}
}

func (g *Gate) leaderLost() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lost
}

type machineKey struct{}

// machineOf is the machine that a call comes from.
func machineOf(ctx context.Context) registry.MachineID {
	return ctx.Value(machineKey{}).(registry.MachineID)
}

// rights returns a machine's rights. They are made when something is asked for,
// since most of ten thousand machines ask for nothing most of the time.
func (g *Gate) rights(m registry.MachineID) absolute {
	return g.config.Rights(m).under(g.config.Prefix)
}

// admit finds out who calls, and refuses strangers.
func (g *Gate) admit(ctx context.Context) (context.Context, registry.MachineID, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil, "", status.Error(codes.Unauthenticated, etcd.RefusedMark+"an unknown caller")
	}
	secure, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return nil, "", status.Error(codes.Unauthenticated, etcd.RefusedMark+"a caller without TLS")
	}
	// Before Identify, which may wait for the registry: the caller should try another gate at once.
	if needsLeader(ctx) && !g.config.Backend.HasLeader() {
		return nil, "", rpctypes.ErrGRPCNoLeader
	}
	machine, err := g.config.Identify(secure.State)
	if errors.Is(err, registry.ErrNoAnswer) {
		return nil, "", status.Errorf(codes.Unavailable, "the certificate's owner can't be checked now: %v", err)
	}
	if errors.Is(err, registry.ErrRemoved) {
		err = errors.New(etcd.RemovedMark)
	}
	if err != nil {
		return nil, "", status.Errorf(codes.Unauthenticated, "%sthis certificate: %v", etcd.RefusedMark, err)
	}
	if machine == "" || strings.ContainsAny(string(machine), "/\x00") {
		return nil, "", status.Errorf(codes.Unauthenticated, "%smachine id %q: it is not one", etcd.RefusedMark, machine)
	}
	return context.WithValue(ctx, machineKey{}, machine), machine, nil
}

func needsLeader(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	asked := md.Get(rpctypes.MetadataRequireLeaderKey)
	return len(asked) > 0 && asked[0] == rpctypes.MetadataHasLeader
}

// onward is the context of a call that the gate makes for its client.
func onward(ctx context.Context) context.Context {
	if needsLeader(ctx) {
		return clientv3.WithRequireLeader(ctx)
	}
	return ctx
}

func (g *Gate) admitCall(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, _, err := g.admit(ctx)
	if err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

func (g *Gate) admitStream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, machine, err := g.admit(stream.Context())
	if err != nil {
		return err
	}
	open := g.openStream(machine)
	if open == nil {
		return status.Errorf(codes.ResourceExhausted, "%smachine %s more than %d streams at once", etcd.RefusedMark, machine, streamsMax)
	}
	defer g.closeStream(machine, open)
	if _, _, err := g.admit(stream.Context()); err != nil {
		return err // it was expelled before this stream was registered
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(open.ended, func() { cancel(errExpelled) })()
	if needsLeader(ctx) {
		defer context.AfterFunc(g.leaderLost(), func() { cancel(rpctypes.ErrGRPCNoLeader) })()
	}
	err = handle(server, admitted{stream, ctx})
	if why := context.Cause(ctx); why == rpctypes.ErrGRPCNoLeader || why == errExpelled {
		return why
	}
	return err
}

// streams are those that a machine has open.
type streams struct {
	open  int
	ended context.Context
	end   context.CancelFunc
}

// errExpelled makes a client reconnect, to hear from Identify why it is refused.
var errExpelled = status.Error(codes.Unavailable, "this machine must authenticate again")

// Expel ends the streams of a machine that Identify has begun to refuse.
func (g *Gate) Expel(m registry.MachineID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.streams[m]; s != nil {
		s.end()
		delete(g.streams, m)
	}
}

// openStream counts a machine's streams; nil means that it has too many.
func (g *Gate) openStream(m registry.MachineID) *streams {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.streams[m]
	if s == nil {
		s = new(streams)
		s.ended, s.end = context.WithCancel(context.Background())
		g.streams[m] = s
	}
	if s.open >= streamsMax {
		return nil
	}
	s.open++
	return s
}

func (g *Gate) closeStream(m registry.MachineID, s *streams) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.open--; s.open == 0 {
		s.end()
		if g.streams[m] == s {
			delete(g.streams, m)
		}
	}
}

// admitted is a stream whose client is known.
type admitted struct {
	grpc.ServerStream
	ctx context.Context
}

func (s admitted) Context() context.Context { return s.ctx }

// refuse refuses a machine's request, and logs that.
func (g *Gate) refuse(m registry.MachineID, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	if g.isNews(string(m) + " " + what) {
		g.config.Log.Warn("gate refused a machine", "machine", m, "refused", what)
	}
	return status.Errorf(codes.PermissionDenied, "%smachine %s to %s", etcd.RefusedMark, m, what)
}

// isNews says whether a refusal is to be logged: a machine that tries again and
// again doesn't fill the log.
func (g *Gate) isNews(refusal string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if last, known := g.told[refusal]; known && now.Sub(last) < tellAgain {
		return false
	}
	if len(g.told) >= toldMax {
		clear(g.told)
	}
	g.told[refusal] = now
	return true
}
