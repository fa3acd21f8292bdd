package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/image/pull"
	"github.com/clusterd/clusterd/agent/hook/image/trust"
	"github.com/clusterd/clusterd/agent/hook/network/address"
	"github.com/clusterd/clusterd/agent/hook/paths"
	"github.com/clusterd/clusterd/agent/hook/probe"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/agent/imagecache/peers"
	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/installer"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/agent/linux/idle"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/agent/machine/journalcopy"
	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/agent/machine/usagehistory"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/systemd"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/keyring"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/learner"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/metrics"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/network/nat"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/server/networks/reaches"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
	sd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"
)

// daemon is what stays the same while this machine's role in the cluster
// changes from an ordinary machine to a control machine.
type daemon struct {
	config.Config
	id           *identity.Store
	certificates *identity.Certificates
	follower     *keyring.Follower
	keys         roleKeys
	peers        *member.Peers
	supervisor   *member.Supervisor
	learner      *learner.Controller
	copyReport   learner.Report // only the present role uses it
	bootID       string
	justBooted   bool // this is the first clusterd of this boot, and has not read the registry yet
	driver       *systemd.Driver
	past         *usagehistory.Recorder
	fences       *fence.Reporter
	events       *journalcopy.Archive
	volumes      volume.Outside
	images       *peers.Exchange
	containers   *store.Dir
	gossip       *gossip.Gossip
	server       *server.Server
	proxy        *installer.Installer
	proxyHost    proxyHost
	paths        pathFaults
	controls     *controlClient
	processors   *idle.Processors

	machinesChanged chan struct{} // by gossip
	trust           *trust.Hook
	probes          *probe.Source
	cluster         atomic.Pointer[registry.Cache] // the present role's copy, which includes cluster/
	log             *slog.Logger
	engine          atomic.Pointer[engine.Engine] // while this is a control machine
	metrics         engine.Meter                  // of all engines that ran here
	reloaded        atomic.Pointer[config.Config] // the settings in force from the files, for those that can change
	agent           atomic.Pointer[agent.Agent]   // of the machine's present role
	network         agent.OwnNetwork              // the machine's own, as last seen
	failedServices  atomic.Pointer[registry.FailedServices]
	noCarrier       atomic.Pointer[[]string] // those of them whose links are dead
	links           atomic.Pointer[string]   // the fact that names their links
	assigned        address.Results          // of AddressCommand=
}

// leaveMax is the longest time that a stopping machine spends getting into the
// cluster, before it leaves.
const leaveMax = 5 * time.Second

// serveAt does all that a daemon does for as long as this machine has one address.
func serveAt(ctx context.Context, c config.Config, id *identity.Identity, log *slog.Logger, level *slog.LevelVar, reload func() (config.Config, error)) error {
	d, err := newDaemon(ctx, c, id, log)
	if err != nil {
		return err
	}
	defer runArchive(d.events)()
	d.migrateFiles(ctx)
	local, err := listenLocal(c)
	if err != nil {
		return err
	}
	if err := d.recordCrashes(); err != nil {
		return err
	}
	forNames, err := listenUnix(filepath.Join(c.RunDir, NamesSocket), 0, 0o666)
	if err != nil {
		return err
	}
	forPage, err := listenUnix(filepath.Join(c.RunDir, accesscalls.WebSocketName), 0, 0o666)
	if err != nil {
		return err
	}
	forPulls, err := listenUnix(filepath.Join(c.RunDir, neighbour.SocketName), 0, 0o600)
	if err != nil {
		return err
	}
	forSSH, err := listenUnix(filepath.Join(c.RunDir, api.TLSSocket), 0, 0o666)
	if err != nil {
		return err
	}
	remote, err := listen("the API", "APIPort", id, c.APIPort)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// The API answers until everything else has ended: a stop is visible.
	rest, endAPI := context.WithCancel(context.WithoutCancel(ctx))
	waitLocal := start(rest, stop, []task{
		{"local API", func(ctx context.Context) error { return d.server.ServeUnix(ctx, local) }},
		{"local API for names", func(ctx context.Context) error { return d.server.ServeNames(ctx, forNames) }},
		{"local API for the web page", func(ctx context.Context) error { return d.server.ServeSessions(ctx, forPage) }},
		{"help for pulls", func(ctx context.Context) error { return d.images.Serve(ctx, forPulls) }},
		{"API", func(ctx context.Context) error { return d.server.ServeTLS(ctx, remote) }},
		{"API through ssh", func(ctx context.Context) error { return d.server.ServeTLS(ctx, forSSH) }},
		{"release of memory", loop(idle.ReleaseMemory)},
		{"upkeep of the API", loop(d.server.Run)},
		{"reload", loop(func(ctx context.Context) { d.reloadOnHangup(ctx, reload, level) })},
		{"address changes", loop(func(ctx context.Context) { d.watchAddress(ctx, stop) })},
		{"announced address", loop(d.keepAnnounced)},
		{"own addresses", loop(d.watchOwnAddresses)},
		{"own routes", loop(d.watchOwnRoutes)},
		{"reboots", loop(d.watchReboots)},
		{"past usage", loop(d.past.Run)},
		{"disk", loop(d.supervisor.WatchDisk)},
		{"interrupted imports", loop(d.removeImportLeftovers)},
	})
	notifySystemd(log, sd.SdNotifyReady)

	waitCluster := func() {}
	if err = d.checkNotClone(ctx); err == nil { // a clone would speak in the original's name
		waitCluster = start(rest, stop, []task{
			{"gossip", loop(d.gossip.Run)},
			{"copy of the journal", loop(d.copyJournal)},
			{"reports of fences", loop(d.fences.Run)},
			{"ingress", loop(d.proxy.Run)},
			{"network paths", loop(d.watchPaths)},
			{"per-machine services", loop(d.watchServices)},
			{"health of the proxy", loop(func(ctx context.Context) { d.proxyHost.watch(ctx, d.proxy, d.reportFaults) })},
			{"own address", loop(func(context.Context) { d.publishAddress(ctx) })},
			{"rotation of the keys", loop(d.follower.Run)},
			{"certificates", loop(func(ctx context.Context) { d.certificates.Run(ctx, func() { stop(nil) }) })},
		})
		err = d.roles(ctx)
	}
	if !errors.Is(err, registry.ErrRemoved) && !errors.Is(err, agent.ErrDuplicate) && !moved(ctx) {
		notifySystemd(log, sd.SdNotifyStopping)
	}
	endAPI()
	waitLocal()
	waitCluster()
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
		d.log.Debug("leaving the gossip group failed", "error", err)
	}
	d.driver.Close()
	cause := context.Cause(ctx)
	switch {
	case cause == nil && errors.Is(err, registry.ErrRemoved):
		d.stayRemoved(ctx)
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

func newDaemon(ctx context.Context, c config.Config, id *identity.Identity, log *slog.Logger) (*daemon, error) {
	d := &daemon{Config: c, log: log, processors: idle.NewProcessors()}
	d.paths = pathFaults{runDir: c.RunDir, agent: &d.agent, log: log}
	d.proxyHost = proxyHost{dataDir: c.DataDir, portsChanged: d.paths.hint, log: log}
	err := d.CheckNotRunning()
	if err != nil {
		return nil, err
	}
	if err := checkPorts(c, id); err != nil {
		return nil, err
	}
	if err := identity.PKI(c.DataDir).Recover(); err != nil {
		return nil, err
	}
	if d.id, err = identity.Open(c.DataDir, id); err != nil {
		return nil, err
	}
	d.driver = systemd.New(systemd.Config{Nsrun: d.NsrunPath, Log: log})
	d.events = d.openArchive()
	d.past = usagehistory.New(usagehistory.Config{Read: d.driver.Tools().Readings, Added: d.driver.Added(), Foreign: d.driver.Tools().HasOwn, Log: log})
	if d.bootID, err = d.incarnation(ctx); err != nil {
		return nil, err
	}
	_, err = os.Stat(filepath.Join(d.RunDir, "cluster"))
	d.justBooted = errors.Is(err, fs.ErrNotExist)
	if d.gossip, err = d.newGossip(); err != nil {
		return nil, err
	}
	d.connectMember()
	d.fences = fence.NewReporter(d.controls.reportFence, log)
	monitor, err := d.newMonitor()
	if err != nil {
		return nil, err
	}
	d.paths.monitor.Store(monitor)
	d.proxy = d.newInstaller()
	d.probes = probe.NewSource()
	d.trust = trust.New(id.Cluster, d.NsrunPath, log)
	d.trust.OnKept = d.reportFaults
	if d.volumes, err = Volumes(); err != nil {
		return nil, err
	}
	d.volumes.PoolDisk = c.Pool
	d.volumes.SharedDisk = c.SharedDisk
	d.volumes.LockDir = filepath.Join(c.DataDir, "volume-locks")
	containers, err := runtime.SystemDir()
	if err != nil {
		return nil, err
	}
	d.containers = containers.Dir
	keeper, err := api.Dial("unix://"+replica.CallSocket, nil)
	if err != nil {
		return nil, err
	}
	peers := server.NewPeers(d.id.Credentials)
	if d.images, err = d.newExchange(peers); err != nil {
		return nil, err
	}
	meter := metrics.New()
	d.metrics = meter
	own := prometheus.NewRegistry()
	own.MustRegister(meter)
	d.server, err = server.New(server.Config{
		Version: release.Version(), Cluster: id.Cluster, Machine: id.Machine, JournalCopies: d.events.Copies,
		Directories: d.volumes,
		Credentials: d.id.Credentials, Local: d.driver.Tools(), Journal: d.events, Executor: d.driver.Tools(),
		Ports: d.publishedPorts, Volumes: d.volumes, Newest: pull.NewAsker(d.NsrunPath), Peers: peers,
		Forward: server.Forward{
			Endpoints: d.peers.APIs, Advice: d.learner.Advice,
			CA: d.id.PKI.File(pki.CACertificate), Certificate: c.OperatorCert, Key: c.OperatorKey,
		},
		TryTrust: trust.NewTrier(d.NsrunPath, d.containers),
		Past:     d.past,
		Paths:    reaches.Local{Measure: monitor.Measure, CallBack: pathtest.CallBack},
		Metrics:  own,
		Gather:   prometheus.DefaultGatherer, // etcd's metrics, Go's and this process's
		Keep:     d.id.PKI,
		OnCall:   d.processors.Wake,
		Log:      log,

		Find:       probe.NewFinder(probe.HostView, nil, log).Find,
		Replicator: keeper, Images: d.images, Probe: probeNetwork, Ingress: ingress.Local(), MachineAt: d.gossip.At, MemberFault: func() string { return d.supervisor.Fault().Reason },
	})
	return d, err
}

// connectMember makes the parts that keep this machine in the cluster. They need id and gossip.
func (d *daemon) connectMember() {
	d.peers = &member.Peers{Self: d.id, Gossip: d.gossip, GatePort: d.GatePort, Log: d.log}
	d.certificates = &identity.Certificates{Self: d.id, APIs: d.peers.APIs, APIPort: d.APIPort, Log: d.log}
	d.controls = &controlClient{config: &d.Config, id: d.id, peers: d.peers, certificates: d.certificates}
	d.follower = d.newFollower()
	d.supervisor = &member.Supervisor{
		Etcd: member.EtcdConfig(d.Config, d.id.Identity), DataDir: d.DataDir, RunDir: d.RunDir,
		Peers: d.peers, Certificates: d.certificates, Log: d.log,
		Starting: func() { notifySystemd(d.log, "STATUS=control machine; starting its etcd member") },
		Report: func(c agent.Condition) {
			if a := d.agent.Load(); a != nil {
				a.SetCondition(c)
			}
		},
	}
	d.supervisor.Etcd.CAFile = d.id.PKI.File(identity.PeerTrustFile)
	d.connectLearner()
}

func (d *daemon) newGossip() (*gossip.Gossip, error) {
	ring, err := d.id.PKI.Ring()
	if err != nil {
		return nil, err
	}
	d.machinesChanged = make(chan struct{}, 1)
	g, err := gossip.New(gossip.Config{
		Name: d.id.Machine, Cluster: d.id.Cluster, BindAddr: d.id.ListenAddress(), Announce: d.id.Translated(),
		Port: d.GossipPort, Key: ring.Active.GossipKey, OtherKey: ring.Other.GossipKey,
		Boot: d.bootID, Moved: d.id.Moved,
		Silence: d.silence(),
		Changed: func(registry.MachineID) {
			d.paths.hint()
			hook.Signal(d.machinesChanged)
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
	listed := make(chan struct{})
	checks := func(ctx context.Context, changed func(unit.Name, agent.Health)) { d.watchHealth(ctx, listed, changed) }
	a, err := agent.New(agent.Config{
		Store: store, Manager: d.driver, ID: d.id.Machine, Machine: record,
		Incarnation: d.bootID, ClusterID: d.id.Cluster, RunDir: d.RunDir, Faults: d.faults,
		CutOff: d.cutOffFile().Set, ExitedByItself: d.driver.ExitedByItself,
		IsNsrun: agent.ResolveNsrun(d.NsrunPath), Stopping: d.driver.Stopping, Version: d.driver.Version, Reboot: d.driver.Reboot,
		Checks: checks, ChecksListed: listed, CheckOf: d.healthOf, LastFinished: systemd.LastFinished,
		RunsInPod: func(pod unit.Name) bool { return d.containers.RunsInPodOf(string(pod)) },
		Hooks:     d.hooks, Fence: fenced, End: fence.KillNow, Fenced: d.fences.Report, ProgramOf: programIn(d.containers),
		Halt:     halt,
		LeaseTTL: d.MachineLease, LeaseLeft: store.LeaseLeft, KeepAlive: keepAliveOf(d.MachineLease), Log: d.log,
	})
	if err == nil {
		d.agent.Store(a)
		d.updateMetadata() // it may have changed meanwhile
		d.supervisor.ReportCondition()
		d.reportCopy()
		d.paths.report()
		d.reportNetwork()
		d.paths.hint() // each role has its own ports
	}
	return a, err
}

// updateMetadata gives the agent the metadata that was read last, if any was since the start.
func (d *daemon) updateMetadata() {
	c, a := d.reloaded.Load(), d.agent.Load()
	if c == nil || a == nil {
		return
	}
	record, err := d.describe(c.Metadata)
	if err != nil {
		d.log.Error("metadata not changed", "error", err)
		return
	}
	a.SetMetadata(record.Metadata)
}

// watchHealth tells an agent what the checks of units' containers say.
func (d *daemon) watchHealth(ctx context.Context, listed chan<- struct{}, changed func(unit.Name, agent.Health)) {
	healthwatch.Units(ctx, d.containers, d.log, listed, func(u string, r healthwatch.Report) {
		changed(unit.Name(u), agent.Health{Status: string(r.Status), Why: r.Why})
	})
}

// healthOf reads what the check of a container says now.
func (d *daemon) healthOf(container string) agent.Health {
	h, err := d.containers.Health().ReadNews(container)
	if err != nil { // it has no check
		return agent.Health{}
	}
	r := healthwatch.ReportOf(d.containers, container, h)
	return agent.Health{Status: string(r.Status), Why: r.Why}
}

// describe leaves out what the gate would refuse of a worker: another host name, and metadata.
func (d *daemon) describe(metadata map[string]string) (*registry.Machine, error) {
	c := machine.Config{Metadata: metadata, Address: d.id.Address, Software: release.Version()}
	if names := d.id.Credentials.Certificate().DNSNames; d.id.IsWorker() && len(names) > 0 {
		c.Hostname, c.Metadata = names[0], nil
		if len(metadata) > 0 {
			d.log.Warn("Metadata= is ignored on a worker", "fix", "clusterctl machine set "+c.Hostname+" KEY=VALUE")
		}
	}
	return machine.Describe(c)
}

// record is what the cluster is told of this machine.
func (d *daemon) record(control bool) (*registry.Machine, error) {
	record, err := d.describe(d.Metadata)
	if err != nil {
		return nil, err
	}
	if record.Facts[registry.FactImages] = registry.ImagesAll; !d.SharesImages {
		record.Facts[registry.FactImages] = registry.ImagesPushed
	}
	if d.canHavePool() {
		record.Facts[registry.FactPool] = registry.PoolBtrfs
	}
	if record.Addresses, record.Facts[provider.FactLinks], err = machine.Addresses(); err != nil {
		d.log.Warn("addresses of this machine are reported later", "error", err)
	}
	record.Routes, _ = machine.Routes() // watchOwnRoutes reports the same error
	if d.id.Private != "" {
		if record.Facts[nat.Fact], err = announced.Inside(d.id.Private); err != nil {
			return nil, err
		}
	}
	record.Api = d.id.HostPort(d.APIPort)
	record.Gossip = d.id.HostPort(d.GossipPort)
	record.RebootNeeded = machine.RebootNeeded("")
	if d.id.IsWorker() {
		record.Facts[registry.FactWorker] = "yes"
	} else if !d.NeverControl {
		record.EtcdPeer = d.id.HostPort(d.PeerPort)
	}
	if control {
		record.Gate = d.id.HostPort(d.GatePort)
	}
	record.CertificateSha256 = pki.Pin(d.id.Credentials.Certificate())
	record.KeySha256 = pki.KeyPin(d.id.Credentials.Certificate())
	return version.Current.MarkMachine(record), nil
}

// reloadOnHangup applies what can change while running: the log level, and metadata.
func (d *daemon) reloadOnHangup(ctx context.Context, reload func() (config.Config, error), level *slog.LevelVar) {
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
			d.log.Error("configuration not reloaded; the previous configuration stays in force", "error", err)
			continue
		}
		level.Set(c.LogLevel)
		d.reloaded.Store(&c)
		d.updateMetadata()
		d.log.Info("configuration reloaded; everything but LogLevel= and Metadata= waits for a restart, as do the passwords and certificates in files that it names", "level", c.LogLevel)
	}
}

func notifySystemd(log *slog.Logger, state string) {
	if _, err := sd.SdNotify(false, state); err != nil {
		log.Debug("systemd not notified", "state", state, "error", err)
	}
}

// Volumes are this machine's. The daemon may read them; changes are made by this program
// in a separate service.
func Volumes() (volume.Outside, error) {
	dir, err := runtime.SystemDir()
	if err != nil {
		return volume.Outside{}, err
	}
	self, err := os.Executable()
	volumes := volume.New(dir.Dir)
	volumes.StateDirs = statedir.System()
	volumes.Disks = diskspace.Client{Socket: diskspace.Socket}
	return volume.Outside{Store: volumes, Program: []string{self, "volume"}}, err
}

// Run runs this machine's part in the cluster until ctx ends.
func Run(ctx context.Context, c config.Config, id *identity.Identity, log *slog.Logger, level *slog.LevelVar, reload func() (config.Config, error)) error {
	for {
		if err := id.SettleAddress(ctx, c, log); err != nil {
			return err
		}
		if err := setAnnounced(ctx, id.Translated()); err != nil {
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
			defer time.AfterFunc(leaveMax, end).Stop()
		}
	}
}

// incarnation names this boot of the machine, be it a soft one.
func (d *daemon) incarnation(ctx context.Context) (string, error) {
	bootID, err := machine.BootID("")
	if err != nil {
		return "", err
	}
	userspace, err := d.driver.Userspace(ctx)
	if err != nil {
		d.log.Warn("systemd does not report whether there was a soft reboot; if there was, restart clusterd", "error", err)
	}
	return agent.Incarnation(d.RunDir, d.driver.UnitDir(), bootID, userspace, paths.StateFile)
}
