package node

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/agent/gossip"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/gate"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/unit"
)

// controller is one control machine's work.
type controller struct {
	*daemon
	conn       *etcd.Connection
	store      *etcd.Store
	membership clientv3.Cluster // nil with an outside etcd
	ended      <-chan struct{}  // closed when the etcd member ended by itself; nil with an outside etcd
	stop       context.CancelCauseFunc
	room       *etcd.Keeper
	removed    atomic.Bool // this machine was removed from the cluster, but its etcd member not yet
	unread     error       // why an outside etcd doesn't serve this machine

	isMember func(context.Context) (bool, error) // what the other control machines say; nil with an outside etcd
}

func (d *daemon) newController(conn *etcd.Connection, stop context.CancelCauseFunc) *controller {
	room := &etcd.Keeper{Connection: conn, Log: d.log}
	return &controller{daemon: d, conn: conn, store: etcd.NewStore(conn, d.id.KeyPrefix), room: room, stop: stop}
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
	copied := registry.NewCopy(c.store, server.CopyRanges(), c.log)
	if err := c.serveState(copied); err != nil {
		return err
	}
	listener, err := listen("the gate", "GatePort", c.id.Address, c.GatePort)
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
	var servers, side sync.WaitGroup
	servers.Go(func() { c.fail(c.stop, "copy of the registry", copied.Run(serving)) })
	servers.Go(func() { c.room.Run(serving) })
	servers.Go(func() {
		defer context.AfterFunc(serving, g.Stop)()
		c.fail(c.stop, "gate", g.Serve(listener))
	})
	side.Go(func() { c.fail(c.stop, "engine", eng.Run(ctx)) })
	side.Go(func() { c.tellStatus(ctx, eng, copied) })
	side.Go(func() { c.watchMember(ctx) })
	side.Go(func() { c.watchEpoch(ctx, copied) })
	side.Go(func() {
		for c.beginCluster(ctx, c.store) != nil {
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
		}
	})
	err = a.Run(ctx)
	if errors.Is(err, registry.ErrRemoved) && c.ended != nil {
		// The others may need its etcd member until the leader takes that out, which
		// ends this role.
		c.removed.Store(true)
		<-ctx.Done()
	}
	c.fail(c.stop, "agent", err)
	c.stop(nil)
	side.Wait()
	_ = c.server.SetControl(nil) // only a Control that lacks something is refused
	endServing()
	servers.Wait()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

// serveState lets the API answer from the registry's copy.
func (c *controller) serveState(copied *registry.Copy) error {
	authority, err := c.pki.Authority()
	if err != nil {
		return err
	}
	peerAuthority, err := c.pki.PeerAuthority()
	if err != nil {
		return err
	}
	key, err := c.pki.Read(pki.GossipKey)
	if err != nil {
		return err
	}
	return c.server.SetControl(&server.Control{
		Store: c.store, Copy: copied, Authority: authority, PeerAuthority: peerAuthority, GossipKey: key,
		KeyPrefix: c.id.KeyPrefix, MachinesRead: c.MachinesRead,
		Explain: func(ctx context.Context, name unit.Name, src []byte, systemd int, after ...api.Move) (api.Explanation, error) {
			return advice.Explain(ctx, c.engine.Load(), name, src, systemd, after...)
		},
		Notice: func() string { return c.room.Space().Notice() },
		Lost:   func(m registry.MachineID) bool { return c.gossip.State(m) == gossip.Dead },
		Suspected: func(m registry.MachineID) bool {
			s := c.gossip.State(m)
			return s == gossip.Suspect || s == gossip.Dead
		},
		Boot:      c.bootOf,
		DeadAfter: c.Grace, AwayLimit: c.AwayLimit,
		Foresee: func(ctx context.Context, f api.Foreseen) (api.Prospect, error) {
			return advice.Foresee(ctx, c.engine.Load(), f)
		},
		ForeseeMove: func(ctx context.Context, m api.ForeseenMove) (api.Prospect, error) {
			return advice.ForeseeMove(ctx, c.engine.Load(), m)
		},
	})
}

// newGate makes a gate that lets machines in, except those that were removed. It is
// called before copied runs.
func (c *controller) newGate(ctx context.Context, copied *registry.Copy) (*gate.Gate, error) {
	g, err := gate.New(gate.Config{
		Backend: c.conn,
		Prefix:  c.id.KeyPrefix,
		TLS:     c.credentials.ServerTLS(pki.Machine, pki.Control),
		Identify: func(state tls.ConnectionState) (registry.MachineID, error) {
			id, err := pki.IdentityOf(state.PeerCertificates[0])
			if err == nil {
				err = c.letIn(ctx, copied, registry.MachineID(id.Name))
			}
			return registry.MachineID(id.Name), err
		},
		Log: c.log,
	})
	if err != nil {
		return nil, err
	}
	copied.Tell(func(news registry.Changes) {
		for _, e := range news.Events {
			rest, about := strings.CutPrefix(e.Key, registry.SettingsPrefix)
			if m, _, _ := registry.CutMachineUnit(rest); about && !e.Deleted && e.Key == registry.RemovedKey(m) {
				g.Expel(m)
			}
		}
	})
	return g, nil
}

// letIn refuses a machine that was removed: its certificate is still valid. The
// copy may be behind, and the machine may have joined again, so the registry is
// asked.
func (c *controller) letIn(ctx context.Context, copied *registry.Copy, m registry.MachineID) error {
	mark := registry.RemovedKey(m)
	if _, marked := copied.Get(mark); !marked {
		return nil
	}
	now, err := c.store.Range(ctx, registry.Single(mark))
	if err == nil && len(now.Records) > 0 {
		err = registry.ErrRemoved
	}
	return err
}

func (c *controller) newEngine(copied *registry.Copy) (*engine.Engine, error) {
	return engine.New(engine.Config{
		Store: c.store, Copy: copied, Machine: c.id.Machine, Incarnation: c.bootID, Log: c.log,
		Gossip: liveness{c.gossip},
		Timing: engine.Timing{
			Lease: c.EngineLease, KeepAlive: c.EngineLease * 3 / 10,
			Grace: c.Grace, AwayLimit: c.AwayLimit, Brake: c.BrakeFraction, Reboot: c.RebootLimit,
		},
		Metrics: c.metrics,
		WhileLeading: func(ctx context.Context, guard registry.Guard) {
			if c.membership == nil {
				return
			}
			m := etcd.Membership{Store: c.store, Cluster: c.membership, Machine: c.id.Machine, Guard: guard, Log: c.log}
			if err := m.Run(ctx); err != nil && ctx.Err() == nil {
				c.log.Error("membership of etcd is not kept", "error", err)
			}
		},
	})
}

// liveness is gossip as the engine wants to hear it.
type liveness struct{ gossip *gossip.Gossip }

func (l liveness) Liveness(m registry.MachineID) engine.Liveness {
	switch l.gossip.State(m) {
	case gossip.Alive:
		return engine.Alive
	case gossip.Suspect:
		return engine.Suspect
	case gossip.Dead:
		return engine.Dead
	}
	return engine.Unknown
}
