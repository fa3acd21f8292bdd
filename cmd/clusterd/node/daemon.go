package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/fence"
	"github.com/clusterd/clusterd/agent/gossip"
	"github.com/clusterd/clusterd/agent/healthcheck/watch"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/systemd"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// daemon is what stays the same while this machine's role in the cluster
// changes from an ordinary machine to a control machine.
type daemon struct {
	Config
	id          *Identity
	pki         pki.Dir
	credentials *pki.Credentials
	bootID      string
	booted      time.Time // when the first clusterd of this boot began; zero in later ones
	driver      *systemd.Driver
	volumes     volume.Outside
	gossip      *gossip.Gossip
	server      *server.Server
	log         *slog.Logger
	engine      atomic.Pointer[engine.Engine] // while this is a control machine
	metrics     *engine.Metrics               // of all engines that ran here
	reloaded    atomic.Pointer[Config]        // the settings in force from the files, for those that can change
	agent       atomic.Pointer[agent.Agent]   // of the machine's present role

	mu          sync.Mutex
	members     map[registry.MachineID]*registry.Member // control machines as last heard of
	sought      []string                                // the gossip addresses of the machines being looked for
	fault       fault                                   // of this machine's etcd member
	diskPercent uint32                                  // as the cluster is told
}

// goodbye is the longest time that a stopping machine spends getting into the
// cluster, before it leaves.
const goodbye = 5 * time.Second

// serveAt does all that a daemon does for as long as this machine has one address.
func serveAt(ctx context.Context, c Config, id *Identity, log *slog.Logger, level *slog.LevelVar, reload func() (Config, error)) error {
	d, err := newDaemon(ctx, c, id, log)
	if err != nil {
		return err
	}
	local, err := d.listenLocal()
	if err != nil {
		return err
	}
	crashed, err := d.keepCrashes()
	if err != nil {
		return err
	}
	d.setFault(crashed)
	forNames, err := d.listenForNames()
	if err != nil {
		return err
	}
	remote, err := listen("the API", "APIPort", id.Address, c.APIPort)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// The API answers until everything else has ended: a stop is visible.
	rest, endAPI := context.WithCancel(context.WithoutCancel(ctx))
	var apis sync.WaitGroup
	apis.Go(func() { d.fail(stop, "local API", d.server.ServeUnix(rest, local)) })
	apis.Go(func() { d.fail(stop, "local API for names", d.server.ServeNames(rest, forNames)) })
	apis.Go(func() { d.fail(stop, "API", d.server.ServeTLS(rest, remote)) })
	apis.Go(func() { d.server.Run(rest) })
	apis.Go(func() { d.reloadOnHangup(rest, reload, level) })
	apis.Go(func() { d.watchAddress(rest, stop) })
	apis.Go(func() { d.watchReboots(rest) })
	apis.Go(func() { d.watchDisk(rest) })
	notify(log, sd.SdNotifyReady)

	if err = d.checkIdentity(ctx); err == nil {
		apis.Go(func() { d.gossip.Run(rest) })
		apis.Go(func() { d.tellAddress(ctx) })
		apis.Go(func() { d.keepCertificates(rest, func() { stop(nil) }) })
		err = d.roles(ctx)
	}
	if !errors.Is(err, registry.ErrRemoved) && !errors.Is(err, agent.ErrDuplicate) && !moved(ctx) {
		notify(log, sd.SdNotifyStopping)
	}
	endAPI()
	apis.Wait()
	return d.end(ctx, err)
}

// end leaves gossip once the roles have ended with err, and says what clusterd ends with. A
// machine that may not be in the cluster waits here until it has joined again.
func (d *daemon) end(ctx context.Context, err error) error {
	clone := errors.Is(err, agent.ErrDuplicate)
	leave := d.leaveGossip
	if clone { // a good-bye would be taken for the original's
		leave = d.gossip.Stop
	}
	if err := leave(); err != nil {
		d.log.Debug("gossip not told good-bye", "error", err)
	}
	d.driver.Close()
	cause := context.Cause(ctx)
	switch {
	case cause == nil && errors.Is(err, registry.ErrRemoved):
		d.stayOut(ctx)
		return nil
	case cause == nil && clone:
		d.stayClone(ctx, err)
		return nil
	case cause == nil:
		return err
	case errors.Is(cause, context.Canceled) && errors.Is(err, context.Canceled):
		return nil // stopped while it was still starting
	case errors.Is(cause, context.Canceled):
		return err
	}
	return cause
}

func (d *daemon) fail(stop context.CancelCauseFunc, what string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		stop(fmt.Errorf("%s: %w", what, err))
	}
}

func newDaemon(ctx context.Context, c Config, id *Identity, log *slog.Logger) (*daemon, error) {
	d := &daemon{Config: c, id: id, pki: PkiDir(c.DataDir), log: log, members: map[registry.MachineID]*registry.Member{}}
	err := d.alone()
	if err != nil {
		return nil, err
	}
	if err := d.checkPorts(); err != nil {
		return nil, err
	}
	if d.credentials, err = d.pki.Machine(); err != nil {
		return nil, err
	}
	d.driver = systemd.New(systemd.Config{Nsrun: d.NsrunPath, Log: log})
	if d.bootID, err = d.incarnation(ctx); err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(d.RunDir, "cluster")); errors.Is(err, fs.ErrNotExist) {
		d.booted = time.Now()
	}
	if d.gossip, err = d.newGossip(); err != nil {
		return nil, err
	}
	if d.volumes, err = Volumes(); err != nil {
		return nil, err
	}
	d.metrics = engine.NewMetrics()
	own := prometheus.NewRegistry()
	own.MustRegister(d.metrics)
	d.server, err = server.New(server.Config{
		Version: release.Version(), Cluster: id.Cluster, Machine: id.Machine,
		Credentials: d.credentials, Local: d.driver.Tools(), Journal: d.driver.Tools(), Executor: d.driver.Tools(), Volumes: d.volumes, Newest: systemd.NewAsker(d.NsrunPath), Peers: server.NewPeers(d.credentials),
		Forward: server.Forward{
			Endpoints: d.apis,
			CA:        d.pki.File(pki.CACertificate), Certificate: c.OperatorCert, Key: c.OperatorKey,
		},
		Metrics: own,
		Gather:  prometheus.DefaultGatherer, // etcd's metrics, Go's and this process's
		Keep:    d.pki,
		Log:     log,

		MachineAt: d.gossip.At, MemberFault: func() string { return d.memberFault().why },
	})
	return d, err
}

func (d *daemon) newGossip() (*gossip.Gossip, error) {
	key, err := d.pki.Read(pki.GossipKey)
	if err != nil {
		return nil, err
	}
	g, err := gossip.New(gossip.Config{
		Name: d.id.Machine, Cluster: d.id.Cluster, BindAddr: d.id.Address, Port: d.GossipPort, Key: key, Boot: d.bootID, Moved: d.id.moved,
		Changed: func(registry.MachineID) {
			if e := d.engine.Load(); e != nil {
				e.Wake()
			}
		},
		Log: d.log,
	})
	if err != nil {
		return nil, err
	}
	g.Peers(slices.Concat(d.id.Gossip, d.id.Around))
	return g, nil
}

// bootOf is the boot that a machine is in, empty if that isn't known. After a power cut that
// hit this machine, too, others are assumed to be in a new boot until gossip has heard of
// them.
func (d *daemon) bootOf(m registry.MachineID) string {
	if d.gossip.State(m) == gossip.Unknown && time.Since(d.booted) < meetLimit {
		return "not heard of yet"
	}
	return d.gossip.Boot(m)
}

// meetLimit is how long machines that boot together may need to hear of each other.
const meetLimit = 10 * time.Second

func (c Config) Socket() string { return filepath.Join(c.RunDir, "clusterd.sock") }

// alone refuses to start a second clusterd while one is running.
func (c Config) alone() error {
	other, err := net.Dial("unix", c.Socket())
	if err != nil {
		return nil
	}
	other.Close()
	return fmt.Errorf("another clusterd runs here already and answers at %s; see systemctl status clusterd", c.Socket())
}

// roles runs this machine's role, and the next one when that changes.
func (d *daemon) roles(ctx context.Context) error {
	if len(d.EtcdEndpoints) > 0 {
		return d.outside(ctx)
	}
	var member *etcd.Member
	for ctx.Err() == nil {
		var err error
		switch {
		case member != nil:
			id := member.ID()
			switch err = d.control(ctx, member); {
			case errors.Is(err, errSuperseded):
				err = d.standBack(err)
			case errors.Is(err, errMemberEnded) && !d.id.Bootstrap:
				if err = d.outvoted(ctx, id, err); err != nil { // the others may not have written it down yet
					d.log.Debug("etcd member ended", "error", err)
					d.setFault(fault{since: time.Now(), unfit: true})
					err = nil
				}
			default:
				return err
			}
			member = nil
		case d.id.Bootstrap || etcd.Initialised(etcdDir(d.DataDir)):
			if err = d.supersededBefore(ctx); err != nil {
				err = d.standBack(err)
				break
			}
			member, err = d.resumeMember(ctx)
		default:
			member, err = d.ordinary(ctx)
		}
		if errors.Is(err, registry.ErrRestored) {
			d.log.Warn("the cluster goes on with a restored registry; this machine begins again with that")
			err = nil
		}
		if err = ignoreCanceled(err); err != nil {
			return err
		}
	}
	if member != nil {
		return d.stopMember(member)
	}
	return nil
}

func etcdDir(dataDir string) string { return filepath.Join(dataDir, "etcd") }

// newAgent makes the agent over a store of this machine's.
func (d *daemon) newAgent(store *etcd.Store, control bool) (*agent.Agent, error) {
	record, err := d.record(control)
	if err != nil {
		return nil, err
	}
	// Units outlive clusterd for as long as the engine waits for it, and no longer.
	fenced, err := fence.New(agent.FenceDir(d.RunDir), d.driver.UnitDir(), d.MachineLease, d.AwayLimit)
	if err != nil {
		return nil, err
	}
	a, err := agent.New(agent.Config{
		Store: store, Manager: d.driver, ID: d.id.Machine, Machine: record,
		Incarnation: d.bootID, ClusterID: d.id.Cluster, RunDir: d.RunDir, BesideDir: bundle.Dir,
		IsNsrun: agent.ResolveNsrun(d.NsrunPath), Pull: systemd.NewPuller(d.NsrunPath), Stopping: d.driver.Stopping, Version: d.driver.Version, Reboot: d.driver.Reboot,
		Checks: d.checks, Secrets: d.secretsOf, Nsrun: d.NsrunPath, Volumes: d.volumes, Fence: fenced, End: fence.KillNow,
		LeaseTTL: d.MachineLease, LeaseLeft: store.LeaseLeft, KeepAlive: d.MachineLease * 3 / 10, Log: d.log,
	})
	if err == nil {
		d.agent.Store(a)
		d.tellMetadata() // it may have changed meanwhile
		d.tellCondition()
	}
	return a, err
}

// tellMetadata gives the agent the metadata that was read last, if any was since the start.
func (d *daemon) tellMetadata() {
	c, a := d.reloaded.Load(), d.agent.Load()
	if c == nil || a == nil {
		return
	}
	record, err := machine.Describe(machine.Config{Metadata: c.Metadata, Address: d.id.Address})
	if err != nil {
		d.log.Error("metadata not changed", "error", err)
		return
	}
	a.SetMetadata(record.Metadata)
}

// checks tells an agent what the checks of units' containers say.
func (d *daemon) checks(ctx context.Context, changed func(unit.Name, agent.Health)) {
	dir, err := runtime.SystemDir()
	if err != nil {
		d.log.Warn("health of containers not followed", "error", err)
		return
	}
	watch.Units(ctx, dir.Dir, d.log, func(u string, r watch.Report) {
		changed(unit.Name(u), agent.Health{Status: string(r.Status), Why: r.Why})
	})
}

// record is what the cluster is told of this machine.
func (d *daemon) record(control bool) (*registry.Machine, error) {
	record, err := machine.Describe(machine.Config{Metadata: d.Metadata, Address: d.id.Address, Software: release.Version()})
	if err != nil {
		return nil, err
	}
	record.Api = HostPort(d.id.Address, d.APIPort)
	record.Gossip = HostPort(d.id.Address, d.GossipPort)
	record.RebootNeeded = machine.RebootNeeded("")
	if !d.NeverControl {
		record.EtcdPeer = HostPort(d.id.Address, d.PeerPort)
	}
	if control {
		record.Gate = HostPort(d.id.Address, d.GatePort)
	}
	record.CertificateSha256 = pki.Pin(d.credentials.Certificate())
	record.KeySha256 = pki.KeyPin(d.credentials.Certificate())
	return record, nil
}

// reloadOnHangup applies what can change while running: the log level, and metadata.
func (d *daemon) reloadOnHangup(ctx context.Context, reload func() (Config, error), level *slog.LevelVar) {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangup:
		}
		c, err := reload()
		if err != nil {
			d.log.Error("configuration not reloaded; the one before stays in force", "error", err)
			continue
		}
		level.Set(c.LogLevel)
		d.reloaded.Store(&c)
		d.tellMetadata()
		d.log.Info("configuration reloaded; everything but LogLevel= and Metadata= waits for a restart, as do the passwords and certificates in files that it names", "level", c.LogLevel)
	}
}

func notify(log *slog.Logger, state string) {
	if _, err := sd.SdNotify(false, state); err != nil {
		log.Debug("systemd not told", "state", state, "error", err)
	}
}

// shutdownMax bounds how long one part of clusterd may take to end.
const shutdownMax = 5 * time.Second

// Volumes are this machine's. The daemon may read them; changes are made by this program
// in a separate service.
func Volumes() (volume.Outside, error) {
	dir, err := runtime.SystemDir()
	if err != nil {
		return volume.Outside{}, err
	}
	self, err := os.Executable()
	return volume.Outside{Store: volume.New(dir.Dir), Program: []string{self, "volume"}}, err
}

// RunNode runs this machine's part in the cluster until ctx ends.
func RunNode(ctx context.Context, c Config, id *Identity, log *slog.Logger, level *slog.LevelVar, reload func() (Config, error)) error {
	for {
		if err := c.settleAddress(ctx, id, log); err != nil {
			return err
		}
		err := serveAt(ctx, c, id, log, level, reload)
		if !errors.Is(err, errMoved) {
			return err
		}
		if now, err := reload(); err == nil { // it may have been reloaded meanwhile
			c.Metadata = now.Metadata
		}
		if ctx.Err() != nil { // told to stop meanwhile: it has to be in the cluster to tell the others
			var end context.CancelFunc
			ctx, end = context.WithCancel(context.WithoutCancel(ctx))
			defer time.AfterFunc(goodbye, end).Stop()
		}
	}
}
