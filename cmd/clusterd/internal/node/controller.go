package node

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/migrate"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/server/admission"
	"github.com/clusterd/clusterd/registry/server/ingress/reached"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/etcdproxy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// controller is one control machine's work.
type controller struct {
	*daemon
	conn       *etcd.Connection
	store      *etcd.Store
	member     *etcd.Member // nil with an outside etcd
	stop       context.CancelCauseFunc
	keeper     *etcd.SpaceMonitor
	removed    atomic.Bool    // this machine was removed from the cluster, but its etcd member not yet
	held       admission.Keys // as they were when the role began
	outsideErr error          // why an outside etcd doesn't serve this machine
}

func (d *daemon) newController(conn *etcd.Connection, m *etcd.Member, stop context.CancelCauseFunc) *controller {
	keeper := &etcd.SpaceMonitor{Connection: conn, Member: m, Log: d.log}
	return &controller{daemon: d, conn: conn, store: etcd.NewStore(conn, d.id.KeyPrefix), member: m, keeper: keeper, stop: stop}
}

// garbagePercent is how much garbage a control machine lets build up, in percent of
// what it uses. At Go's usual 100 it collected for a third of the time while many units
// were handed over, and their machines heard of them 200 ms late.
const garbagePercent = 200

// run works until ctx ends. The agent ends first, so that its last reports can
// be written; then the engine, then the parts that only serve others.
func (c *controller) run(ctx context.Context) error {
	if os.Getenv("GOGC") == "" {
		defer debug.SetGCPercent(debug.SetGCPercent(garbagePercent))
	}
	serving, endServing := context.WithCancel(context.WithoutCancel(ctx))
	defer endServing()
	migrated := migrate.NewStore(c.store, c.id.Cluster, c.log)
	copied := registry.NewCache(migrated, server.CacheRanges(), c.log)
	if err := c.serveState(copied); err != nil {
		return err
	}
	listener, err := listen("the gate", "GatePort", c.id.Identity, c.GatePort)
	if err != nil {
		return err
	}
	eng, err := c.newEngine(copied)
	if err != nil {
		listener.Close()
		return err
	}
	a, err := c.newAgent(c.store, true)
	if err != nil {
		listener.Close()
		return err
	}
	g, err := c.newGate(serving, copied)
	if err != nil {
		listener.Close()
		return err
	}
	c.engine.Store(eng)
	defer c.engine.Store(nil)
	c.probes.Follow(copied)
	c.follower.Watch(copied)
	c.cluster.Store(copied)
	copied.Subscribe(func(registry.Changes) { c.processors.Wake() })
	waitServing := start(serving, c.stop, []task{
		{"copy of the cluster store", func(ctx context.Context) error { return migrateAndCache(ctx, migrated, copied) }},
		{"ingress", loop(c.proxy.Follow(copied, c.store))},
		{"addresses of machines", loop(reached.Checker{Cache: copied, Store: c.store, Identify: server.Identifier(c.id.Credentials), Log: c.log}.Follow())},
		{"kept images", loop(c.images.Follow(copied, c.store))},
		{"rules for signatures", loop(c.trust.Follow(copied, c.store))},
		{"floor", loop(func(ctx context.Context) { c.followMinVersion(ctx, copied) })},
		{"upkeep of etcd", loop(c.keeper.Run)},
		{"gate", func(ctx context.Context) error {
			defer context.AfterFunc(ctx, g.Stop)()
			return g.Serve(listener)
		}},
	})
	own := gossip.Control{Gate: c.id.HostPort(c.GatePort), API: c.id.HostPort(c.APIPort), Gossip: c.id.HostPort(c.GossipPort)}
	waitLeaderWork := start(ctx, c.stop, standingTasks(c.leaderWork(copied)))
	waitWork := start(ctx, c.stop, []task{
		{"keys", loop(func(ctx context.Context) { c.confirmKeys(ctx, copied) })},
		{"processors", loop(c.processors.Run)}, // after newGate, which counts them
		{"status", loop(func(ctx context.Context) { c.reportStatus(ctx, eng) })},
		{"other machines", loop(func(ctx context.Context) { c.peers.Follow(ctx, copied) })},
		{"etcd member", loop(func(ctx context.Context) {
			if c.member != nil {
				c.stop(c.supervisor.AwaitRemoval(ctx, c.member))
			}
		})},
		{"epoch", loop(func(ctx context.Context) { c.stop(c.peers.WatchEpoch(ctx, copied, own)) })},
		{"cluster record", loop(func(ctx context.Context) {
			cluster := clusterRecord{id: c.id, store: c.store, log: c.log}
			for cluster.create(ctx) != nil && backoff.Sleep(ctx, time.Second) {
			}
		})},
	})
	err = a.Run(ctx)
	if errors.Is(err, registry.ErrRemoved) && c.member != nil {
		// The others may need its etcd member until the leader takes that out, which
		// ends this role.
		c.removed.Store(true)
		<-ctx.Done()
	}
	stopOnError(c.stop, "agent", err)
	c.stop(nil)
	waitLeaderWork()
	waitWork()
	_ = c.server.SetControl(nil) // only a Control that lacks something is refused
	endServing()
	waitServing()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

// serveState lets the API answer from the registry's copy.
func (c *controller) serveState(copied *registry.Cache) error {
	authority, err := c.id.PKI.Authority()
	if err != nil {
		return err
	}
	peerAuthority, err := c.id.PKI.PeerAuthority()
	if err != nil {
		return err
	}
	key, err := c.id.PKI.Read(pki.GossipKey)
	if err != nil {
		return err
	}
	c.held = admission.Keys{Authority: authority, PeerAuthority: peerAuthority, GossipKey: key, KeyPrefix: c.id.KeyPrefix}
	return c.server.SetControl(&server.Control{
		Store: c.store, Cache: copied, Authority: authority, PeerAuthority: peerAuthority, GossipKey: key,
		KeyPrefix: c.id.KeyPrefix, Deliver: deliverer(),
		ClientWatcher: etcd.NewStore(c.conn, c.id.KeyPrefix),
		Explain: func(ctx context.Context, name unit.Name, src []byte, systemd int) (api.Explanation, error) {
			return advice.Explain(ctx, c.engine.Load(), name, src, systemd)
		},
		Notice: func() string { return c.keeper.Space().Notice() },
		Lost:   func(m registry.MachineID) bool { return c.gossip.State(m) == gossip.Dead },
		Suspected: func(m registry.MachineID) bool {
			s := c.gossip.State(m)
			return s == gossip.Suspect || s == gossip.Dead
		},
		Boot:      c.boots(copied),
		DeadAfter: c.Grace, AwayLimit: c.AwayLimit, Silence: c.silence(), Unheard: c.gossip.Unheard,
		Foresee: func(ctx context.Context, f api.Foreseen) (api.Prospect, error) {
			return advice.Foresee(ctx, c.engine.Load(), f)
		},
		Survival: func(ctx context.Context, p *status.Snapshot,
			in machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error) {
			return advice.Survival(ctx, c.engine.Load(), p, in)
		},
		ForeseeMove: func(ctx context.Context, m api.ForeseenMove) (api.Prospect, error) {
			return advice.ForeseeMove(ctx, c.engine.Load(), m)
		},
	})
}

// meetLimit is how long the leases of an earlier boot may last once etcd works again.
const meetLimit = 10 * time.Second

// boots returns a function for the boot that a machine is in, empty if that isn't known. After a
// power cut that hit this machine, too, those that gossip doesn't hear are assumed to be in a new
// boot. It is called before copied runs.
func (c *controller) boots(copied *registry.Cache) func(registry.MachineID) string {
	justBooted, meeting := c.justBooted, untilReadFor(copied, meetLimit)
	c.justBooted = false
	return func(m registry.MachineID) string {
		if s := c.gossip.State(m); justBooted && meeting() && (s == gossip.Unknown || s == gossip.Dead) {
			return "not heard of yet"
		}
		return c.gossip.Boot(m)
	}
}

// untilReadFor returns a function that is true until some time after the registry was first read:
// etcd renews all leases when it has a majority again, however long that took.
func untilReadFor(copied *registry.Cache, d time.Duration) func() bool {
	var read atomic.Pointer[time.Time]
	copied.Subscribe(func(news registry.Changes) {
		if news.Revision > 0 && read.Load() == nil {
			read.Store(new(time.Now()))
		}
	})
	return func() bool { return read.Load() == nil || time.Since(*read.Load()) < d }
}

// newGate makes a gate that lets machines in, except those that were removed. It is
// called before copied runs.
func (c *controller) newGate(ctx context.Context, copied *registry.Cache) (*etcdproxy.Gate, error) {
	g, err := etcdproxy.New(etcdproxy.Config{
		Backend: c.conn,
		Prefix:  c.id.KeyPrefix,
		TLS:     c.id.Credentials.ServerTLS(pki.Machine, pki.Control),
		Identify: func(state tls.ConnectionState) (registry.MachineID, error) {
			id, err := pki.IdentityOf(state.PeerCertificates[0])
			if err == nil {
				err = c.admit(ctx, copied, registry.MachineID(id.Name))
			}
			return registry.MachineID(id.Name), err
		},
		Log: c.log,
	})
	if err != nil {
		return nil, err
	}
	copied.Subscribe(func(news registry.Changes) {
		for _, e := range news.Events {
			rest, about := strings.CutPrefix(e.Key, registry.SettingsPrefix)
			if m, _, _ := registry.CutMachineUnit(rest); about && !e.Deleted && e.Key == registry.RemovedKey(m) {
				g.Expel(m)
			}
		}
	})
	return g, nil
}

// admit refuses a machine that was removed: its certificate is still valid. The
// copy may be behind, and the machine may have joined again, so the registry is
// asked. It is also asked until the copy is complete.
func (c *controller) admit(ctx context.Context, copied *registry.Cache, m registry.MachineID) error {
	mark := registry.RemovedKey(m)
	isComplete := copied.Revision() > 0
	if _, marked := copied.Get(mark); isComplete && !marked {
		return nil
	}
	now, err := c.store.Range(ctx, registry.Single(mark))
	if ctx.Err() != nil { // the gate stops, which must not read as a refusal
		return registry.ErrNoAnswer
	}
	if err == nil && len(now.Records) > 0 {
		err = registry.ErrRemoved
	}
	return err
}

func (c *controller) newEngine(copied *registry.Cache) (*engine.Engine, error) {
	authority, err := c.id.PKI.Authority()
	if err != nil {
		return nil, err
	}
	sliceKey, err := overlay.SubnetKeyOf(authority)
	if err != nil {
		return nil, err
	}
	return engine.New(engine.Config{
		Store: c.store, Cache: copied, Machine: c.id.Machine, Incarnation: c.bootID, Log: c.log,
		Gossip: liveness{c.gossip},
		Timing: engine.Timing{
			Lease: c.EngineLease, KeepAlive: keepAliveOf(c.EngineLease), Silence: c.silence(),
			Grace: c.Grace, AwayLimit: c.AwayLimit, Brake: c.BrakeFraction, Reboot: c.RebootLimit,
		},
		Metrics: c.metrics, OverlayRange: c.OverlayRange, SubnetKey: sliceKey,
		WhileLeading: func(ctx context.Context, precondition registry.Precondition) {
			runTerm(ctx, c.leaderWork(copied), precondition, c.log)
		},
	})
}

// keepAliveOf is the time between two keep-alives of a lease.
func keepAliveOf(lease time.Duration) time.Duration { return lease * 3 / 10 }

// silence is [status.Timeouts.Silence] for machines that have the same lease as this one.
func (d *daemon) silence() time.Duration {
	return d.MachineLease - keepAliveOf(d.MachineLease) + status.Settle
}

// liveness is gossip as the engine wants to hear it.
type liveness struct{ *gossip.Gossip }

func (l liveness) Liveness(m registry.MachineID) engine.Liveness {
	switch l.State(m) {
	case gossip.Alive:
		return engine.Alive
	case gossip.Suspect:
		return engine.Suspect
	case gossip.Dead:
		return engine.Dead
	}
	return engine.Unknown
}

// reportStatus keeps systemd's status line up to date.
func (c *controller) reportStatus(ctx context.Context, e *engine.Engine) {
	shown := ""
	for seconds := 0; ; seconds++ {
		if c.member == nil && seconds%10 == 0 {
			c.probeOutside(ctx)
		}
		if status := c.status(e); status != shown && ctx.Err() == nil {
			notifySystemd(c.log, "STATUS="+status)
			shown = status
		}
		if !backoff.SleepToNext(ctx, time.Second) {
			return
		}
	}
}

// status returns this control machine's status in one line.
func (c *controller) status(e *engine.Engine) string {
	status := "control machine of cluster " + c.id.Cluster
	if c.removed.Load() {
		status = "removed from the cluster; its etcd member runs until the other members no longer need it"
	}
	frozen := e.Frozen()
	switch {
	case !c.conn.HasLeader():
		status += "; etcd has no quorum: units stay as they are, nothing can be changed"
	case c.outsideErr != nil:
		status += "; units stay as they are, nothing can be changed: " + c.outsideErr.Error()
	case frozen != "":
		status += "; the engine is paused: " + frozen
	case e.Leading():
		status += "; its engine leads"
	}
	if notice := c.keeper.Space().Notice(); notice != "" {
		status += "; " + notice
	}
	return status
}

// ordinaryStatus returns the one-line status of a machine without a running etcd member.
func (d *daemon) ordinaryStatus(read bool) string {
	status := "machine of cluster " + d.id.Cluster
	if !read {
		status = "machine; looking for the cluster's gates"
	}
	if d.id.Credentials.IsOutdated() {
		lockedOut := doctor.LockedOut(d.id.IsWorker())
		return lockedOut.Is + "; " + lockedOut.Fix
	}
	if own := d.ownExpiry(); own.IsExpired(time.Now()) {
		status = own.OwnMessage(time.Now())
	}
	if why := d.supervisor.Fault().Reason; why != "" {
		status += "; its etcd member is down: " + why
	}
	return status
}

// probeOutside finds out whether an outside etcd serves this machine, and logs when that
// changes: nothing else would show it, since watches wait for it silently.
func (c *controller) probeOutside(ctx context.Context) {
	_, err := c.store.Range(ctx, registry.Single(registry.ClusterKey))
	if ctx.Err() != nil {
		return
	}
	before := c.outsideErr
	c.outsideErr = err
	if (err == nil) == (before == nil) && errors.Is(err, registry.ErrRefused) == errors.Is(before, registry.ErrRefused) {
		return
	}
	if err != nil {
		c.log.Warn("external etcd doesn't serve this machine; units stay as they are", "error", err)
	} else {
		c.log.Info("external etcd serves this machine again")
	}
}
