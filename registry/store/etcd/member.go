package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// MemberConfig says how this process's etcd member runs.
type MemberConfig struct {
	Machine registry.MachineID // also the member's name
	Dir     string             // its data; made with mode 0700
	// Listen and Advertise are the host:port it listens at for its peers, and the one
	// they reach it at. Hosts are IP addresses. Without Listen it opens no port, and
	// can have no peers.
	Listen, Advertise string
	// CertFile and KeyFile hold the certificate for both sides of peers' connections,
	// CAFile the authority of all peers' certificates and of nothing else.
	CertFile, KeyFile, CAFile string
	// InitialCluster is Member.initial_cluster of this machine's record, for a
	// member that joins; empty for the first member of a new cluster. It
	// doesn't matter once Dir holds data.
	InitialCluster string
	Token          string // tells etcd clusters apart; only a first member's counts
	QuotaBytes     int64  // how large its data may get before it takes no writes; 0: DefaultQuotaBytes
	// Election is how long members wait for a silent leader; 0: DefaultElection. Where
	// they are far apart it has to be ten round trips at least.
	Election time.Duration
	// Alone makes the member the only one of its cluster, with what its data holds. It is
	// for when the majority is lost forever.
	Alone bool
	// Dying is told why etcd is about to end the whole process, as it does when it can't
	// write or finds its data wrong. Nil leaves the end to etcd, which may panic.
	Dying func(why string)
	Log   *slog.Logger
}

const (
	// beats is the number of a leader's heartbeats per election timeout, the fewest that etcd accepts.
	// Heartbeats are the largest cost of an idle cluster. The timeout decides how soon a dead leader
	// is replaced; a leader surely stays through a stall of that time less two beats.
	beats        = 5
	historyKept  = "10m"
	requestBytes = 1536 << 10
	// opsMax is more than etcd's default: many records are written faster in few
	// transactions. But the next caller has to wait for a whole transaction.
	opsMax = 1000
	// catchUp is how many transactions a member has in memory for those that were
	// away; a member that missed more gets the whole database.
	catchUp = 1000
)

// DefaultQuotaBytes is room for several million units.
const DefaultQuotaBytes = 2 << 30

// DefaultElection is right for members up to 100 ms apart.
const DefaultElection = time.Second

// Member is an etcd member in this process.
type Member struct {
	etcd   *embed.Etcd
	conn   *Connection
	listen netip.AddrPort
	log    *slog.Logger
}

// Initialised says whether dir holds a member's data already.
func Initialised(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "member", "wal"))
	return err == nil
}

// asideSuffix ends the name of the directory with the data of a removed member.
const asideSuffix = ".removed"

// PutAside renames the data of a removed etcd member. If that happens several times,
// only the last is kept.
func PutAside(dir string) (aside string, err error) {
	if _, err := os.Stat(dir); err != nil {
		return "", err
	}
	aside = dir + asideSuffix
	return aside, errors.Join(os.RemoveAll(aside), os.Rename(dir, aside))
}

// WasPutAside says whether a member's data in dir has ever been put aside.
func WasPutAside(dir string) bool {
	_, err := os.Stat(dir + asideSuffix)
	return err == nil
}

// StartMember starts the member and does not wait for it to have a quorum; that is
// Ready. A member that joins a cluster, though, needs an answer from it to
// start: on an error, try again.
func StartMember(ctx context.Context, c MemberConfig) (*Member, error) {
	config, err := c.embedded()
	if err != nil {
		return nil, fmt.Errorf("start etcd member: %w", err)
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("start etcd member: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("start etcd member: %w", err)
	}
	removeBroken(c.Dir, c.Log) // before the start, too: that may need the room
	running, err := embed.StartEtcd(config)
	removeBroken(c.Dir, c.Log)
	if err != nil {
		return nil, fmt.Errorf("start etcd member at %s: %w", c.Listen, err)
	}
	m := &Member{etcd: running, listen: peerAddress(membership.PeerURL(c.Listen)), log: c.Log}
	stall := &stallWatch{read: m.readWithLeader, applied: running.Server.AppliedIndex}
	m.conn = inProcess(running.Server, stall)
	go stall.run(m.conn.Client.Ctx())
	go m.electSoleVoter(50 * time.Millisecond)
	go limitSilence(m.Done(), m.isPeer)
	go func() {
		for err := range running.Err() {
			m.log.Error("etcd member's listener ended", "error", err)
		}
	}()
	return m, nil
}

func (c MemberConfig) embedded() (*embed.Config, error) {
	listen, err := url.Parse(membership.PeerURL(c.Listen))
	if err != nil {
		return nil, fmt.Errorf("peer address %q: %w", c.Listen, err)
	}
	advertise, err := url.Parse(membership.PeerURL(c.Advertise))
	if err != nil {
		return nil, fmt.Errorf("peer address %q: %w", c.Advertise, err)
	}
	config := embed.NewConfig()
	config.Name, config.Dir = string(c.Machine), c.Dir
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{*listen}, []url.URL{*advertise}
	if c.Listen == "" {
		config.ListenPeerUrls = nil
	}
	config.ListenClientUrls, config.AdvertiseClientUrls = nil, nil
	config.PeerTLSInfo = transport.TLSInfo{
		CertFile:       c.CertFile,
		KeyFile:        c.KeyFile,
		TrustedCAFile:  c.CAFile,
		ClientCertAuth: true,
		// The authority vouches for members only. A member's connections may come from
		// another address than the one in its certificate, by a second network or NAT.
		SkipClientSANVerify: true,
	}
	config.TlsMinVersion = "TLS1.3"
	config.InitialClusterToken = c.Token
	config.InitialCluster, config.ClusterState = c.InitialCluster, embed.ClusterStateFlagExisting
	if c.InitialCluster == "" {
		config.InitialCluster = fmt.Sprintf("%s=%s", c.Machine, membership.PeerURL(c.Advertise))
		config.ClusterState = embed.ClusterStateFlagNew
	}
	config.ForceNewCluster = c.Alone
	election := cmp.Or(c.Election, DefaultElection)
	config.TickMs = uint((election / beats).Milliseconds())
	config.ElectionMs = uint(election.Milliseconds())
	config.AutoCompactionMode = embed.CompactorModePeriodic
	config.AutoCompactionRetention = historyKept
	config.QuotaBackendBytes = cmp.Or(c.QuotaBytes, DefaultQuotaBytes)
	config.MaxRequestBytes = requestBytes
	config.MaxTxnOps = opsMax
	config.SnapshotCatchUpEntries = catchUp
	config.EnableGRPCGateway = false
	log := quietZap(c.Log)
	if c.Dying != nil {
		log = log.WithOptions(zap.WithPanicHook(fatalHook(c.Dying)), zap.WithFatalHook(fatalHook(c.Dying)))
	}
	config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(log)
	return config, nil
}

// quietZap lets etcd's warnings through, but not those that are normal here, and at most
// ten a minute of each: while a member is out of reach etcd says so several times a
// second.
func quietZap(log *slog.Logger) *zap.Logger {
	usual := map[string]bool{
		"Running http and grpc server on single port. This is not recommended for production.": true,
		"simple token is not cryptographically signed":                                         true,
		"setting up serving from embedded etcd failed.":                                        true, // that is how its listener ends; if Stop wasn't the cause, Err says so
		"failed to apply request":                                                              true, // a lease asked for twice, a revision compacted
	}
	return newZap(log, zapcore.WarnLevel).WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return proberCore{zapcore.NewSamplerWithOptions(filterCore{core, usual}, time.Minute, 10, 0)}
	}))
}

// filterCore drops entries by their message.
type filterCore struct {
	zapcore.Core
	drop map[string]bool
}

func (f filterCore) With(fields []zapcore.Field) zapcore.Core {
	return filterCore{f.Core.With(fields), f.drop}
}

func (f filterCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if f.drop[e.Message] {
		return ce
	}
	return f.Core.Check(e, ce)
}

// inProcess connects to a server by function calls.
func inProcess(server *etcdserver.EtcdServer, stall *stallWatch) *Connection {
	return &Connection{
		Client:    v3client.New(server),
		KV:        adapter.KvServerToKvClient(v3rpc.NewQuotaKVServer(server)),
		Watch:     adapter.WatchServerToWatchClient(v3rpc.NewWatchServer(server)),
		Lease:     adapter.LeaseServerToLeaseClient(v3rpc.NewQuotaLeaseServer(server)),
		HasLeader: func() bool { return server.Lead() != 0 && !stall.isStalled() },
		stall:     stall,
		alive:     make(chan *aliveStream, keepAliveKept),
		opsMax:    int(server.Cfg.MaxTxnOps),
		where:     "the etcd member on this machine",
		fix:       "a majority of the control machines must be up; see clusterctl list-machines",
		room:      "control machines reclaim unused space, otherwise raise EtcdQuotaMiB= there: ",
	}
}

// Connection is the way to the cluster through this member, by function calls.
// It ends with the member.
func (m *Member) Connection() *Connection { return m.conn }

// Client is etcd's own client on Connection.
func (m *Member) Client() *clientv3.Client { return m.conn.Client }

// Ready is closed once the member takes part in the cluster, which takes a
// quorum.
func (m *Member) Ready() <-chan struct{} { return m.etcd.Server.ReadyNotify() }

// IsReady says whether Ready is closed.
func (m *Member) IsReady() bool {
	select {
	case <-m.Ready():
		return true
	default:
		return false
	}
}

// Done is closed when the member has stopped, by Stop or by itself, as it does
// when it is removed from its cluster.
func (m *Member) Done() <-chan struct{} { return m.etcd.Server.StopNotify() }

// ID is etcd's number for this member, as in its record.
func (m *Member) ID() uint64 { return uint64(m.etcd.Server.MemberID()) }

// Stop hands etcd's leadership over if this member has it, then stops; its data
// stays. When ctx ends first, it goes on stopping in the background.
func (m *Member) Stop(ctx context.Context) error {
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := m.conn.Close(); err != nil && !errors.Is(err, context.Canceled) {
			m.log.Debug("closing the in-process client", "error", err)
		}
		m.etcd.Close()
	}()
	select {
	case <-stopped:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop etcd member: %w", ctx.Err())
	}
}

// StepDown makes another member lead if this one does, and returns once another one does, or
// ctx ends. Stop hands the leadership over, too, but etcd drops writes during the handover
// without telling anybody: their callers wait for seconds. So a machine steps down before it
// does anything that others react to.
func (m *Member) StepDown(ctx context.Context) {
	server := m.etcd.Server
	if server.Leader() != server.MemberID() {
		return
	}
	tried := make(chan struct{})
	go func() { // until it is done, or the member stops
		defer close(tried)
		if err := server.TryTransferLeadershipOnShutdown(); err != nil {
			m.log.Debug("etcd's leadership not handed over", "error", err)
		}
	}()
	look := time.NewTicker(2 * time.Millisecond) // etcd itself looks once a heartbeat
	defer look.Stop()
	for leader := server.Leader(); leader == 0 || leader == server.MemberID(); leader = server.Leader() {
		select {
		case <-ctx.Done():
			return
		case <-tried:
			return
		case <-look.C:
		}
	}
}

// IsVoter says whether the stopped member with its data in dir has been given a vote, as far
// as its own log tells. A learner has not, and can't be started with MemberConfig.Alone:
// etcd would remove all voters, and then crash at every start. Nothing is written.
func IsVoter(dir string) (bool, error) {
	voter, err := readVote(filepath.Join(dir, "member", "wal"))
	if err != nil {
		return false, fmt.Errorf("read the log of the etcd member in %s: %w", dir, err)
	}
	return voter, nil
}

func lastSnapshot(walDir string) (*walpb.Snapshot, error) {
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir)
	if err != nil {
		return nil, err
	}
	if len(snapshots) == 0 {
		return nil, errors.New("it names no snapshot")
	}
	return snapshots[len(snapshots)-1], nil
}

func readVote(walDir string) (bool, error) {
	last, err := lastSnapshot(walDir)
	if err != nil {
		return false, err
	}
	log, err := wal.OpenForRead(zap.NewNop(), walDir, last)
	if err != nil {
		return false, err
	}
	defer log.Close()
	head, state, entries, err := log.ReadAll()
	if err != nil {
		return false, err
	}
	var own etcdserverpb.Metadata
	if err := proto.Unmarshal(head, &own); err != nil {
		return false, err
	}
	voter := slices.Contains(last.GetConfState().GetVoters(), own.GetNodeID())
	for _, entry := range entries {
		// Going on alone discards the entries that are not committed.
		if entry.GetType() != raftpb.EntryConfChange || entry.GetIndex() > state.GetCommit() {
			continue
		}
		var change raftpb.ConfChange
		if err := proto.Unmarshal(entry.GetData(), &change); err != nil {
			return false, err
		}
		voter = voter || change.GetNodeId() == own.GetNodeID() && change.GetType() == raftpb.ConfChangeAddNode
	}
	return voter, nil
}
