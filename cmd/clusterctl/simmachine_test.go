//go:build linux

package main

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/depends"
	"github.com/clusterd/clusterd/agent/hook/network/overlays"
	"github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/hook/volumes/locks"
	"github.com/clusterd/clusterd/agent/hook/volumes/replica"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/machine/fence"
	overlaystate "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/service/replicator"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/engine/task/apppurge"
	"github.com/clusterd/clusterd/engine/task/releasequeue"
	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/engine/task/volumeoperations"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// simMachine wires the parts of clusterd as cmd/clusterd does.
type simMachine struct {
	cluster       *simCluster
	name, address string
	id            registry.MachineID
	disk          *hostsim.Machine
	boots         int
	booted        time.Time
	systemd       *simSystemd // nil: the machine is off
	shutsDown     atomic.Bool
	faults        map[string]string // facts; they change only while clusterd is stopped

	credentials *pki.Credentials
	peers       sync.Map // clients, by address
	end         context.CancelCauseFunc
	running     sync.WaitGroup
}

func (m *simMachine) bootID() string { return fmt.Sprint(m.name, "-boot", m.boots) }

func (m *simMachine) log() *slog.Logger { return m.cluster.journal.logger(m.name) }

func (m *simMachine) boot() {
	c, role := m.cluster, pki.Machine
	if m.name == "m1" {
		role = pki.Control
	}
	m.boots++
	m.shutsDown.Store(false)
	m.booted, m.systemd, m.credentials = time.Now(), newSimSystemd(m.disk), c.credentials(role, string(m.id), m.address)
	c.locked(func() { delete(c.offSince, m.id) })
	m.disk.Containers = m.systemd.containers
	m.disk.Start(func(ctx context.Context, h *host.Host) func() {
		orders, calls := c.listen(ctx, m.name+"/orders"), c.listen(ctx, m.name+"/calls")
		return func() { replicator.Serve(ctx, h, orders, calls, m.log()) }
	})
	m.startClusterd()
}

func (m *simMachine) powerOff() {
	m.stopClusterd(agent.ErrHandover) // for which the agent writes nothing
	m.disk.PowerCut()
	m.systemd = nil
	m.cluster.locked(func() { m.cluster.offSince[m.id] = time.Now() })
}

func (m *simMachine) stopClusterd(why error) {
	m.end(why)
	m.running.Wait()
}

// Client implements handler.Peers.
func (m *simMachine) Client(_ registry.MachineID, address string) (*api.Client, error) {
	client, _ := m.peers.LoadOrStore(address, m.cluster.client(address, m.credentials.ClientTLS(pki.Machine, pki.Control)))
	return client.(*api.Client), nil
}

func (m *simMachine) record() *registry.Machine {
	r := must(machine.Describe(machine.Config{Address: m.address, Software: "test", Metadata: map[string]string{"tier": "db"}}))
	r.Hostname, r.Api, r.Addresses = m.name, m.address+":7421", []string{m.address + "/24"}
	r.MemoryBytes = 8 << 30
	r.Cpus = 4
	r.Facts[registry.FactPool] = registry.PoolBtrfs
	r.Facts[registry.FactSystemd] = "252"
	version.Current.MarkMachine(r)
	if r.Api == simControl {
		r.Gate, r.EtcdPeer = m.address+":7422", m.address+":7423"
	}
	return r
}

func (m *simMachine) startClusterd() {
	c, record, onDisk := m.cluster, m.record(), volume.New(m.disk.Store)
	ctx, end := context.WithCancelCause(context.Background())
	m.end = end
	served := must(server.New(server.Config{Version: "test", Cluster: "test", Machine: m.id, Credentials: m.credentials, Log: m.log(),
		Local: m.systemd, Journal: &c.journal, Volumes: onDisk, Replicator: c.client(m.name+"/calls", nil), Peers: m}))
	served.SetOrdinary(record.Api != simControl)
	if record.Api == simControl {
		m.control(ctx, served)
	}
	run := filepath.Join(c.root, m.bootID())
	units := must(run+"/units", os.MkdirAll(run+"/units", 0o755))
	fenced, booted := must(fence.New(agent.FenceDir(run), units, 5*time.Second, 15*time.Minute)), m.booted
	fenced.Clock = func() (fence.Moment, error) { return fence.Moment(time.Since(booted)), nil }
	a := must(agent.New(agent.Config{
		Store: c.store, Manager: m.systemd, ID: m.id, Machine: record, Incarnation: m.bootID(), ClusterID: "test", RunDir: run, UnitDir: units,
		Log: m.log(), IsNsrun: func(program string) bool { return filepath.Base(program) == "nsrun" }, Fence: fenced, End: m.systemd.kill,
		Hooks: func(env hook.Env) hook.List { return m.hooks(env, onDisk) },
		Halt: func(ctx context.Context, units []unit.Name) error {
			_, err := m.systemd.kill(ctx, units...)
			return err
		},
		Faults:   func() map[string]string { return m.faults },
		Stopping: func(context.Context) bool { return m.shutsDown.Load() },
		Reboot:   func(context.Context) error { m.shutsDown.Store(true); end(nil); return nil },
	}))
	listener := c.listen(ctx, record.Api)
	m.running.Go(func() { _ = served.ServeTLS(ctx, listener) })
	m.running.Go(func() { end(a.Run(ctx)) })
}

func (m *simMachine) control(ctx context.Context, served *server.Server) {
	const silence = 10 * time.Second
	c := m.cluster
	copied := registry.NewCache(c.store, server.CacheRanges(), m.log())
	e := must(engine.New(engine.Config{Store: c.store, Cache: copied, Machine: m.id, Incarnation: m.bootID(), Log: m.log(), Gossip: c, Timing: engine.Timing{Silence: silence}}))
	lost := func(id registry.MachineID) bool { return c.Liveness(id) == engine.Dead }
	m.running.Go(func() { served.Run(ctx) })
	synctest.Wait() // or Run begins twice, and one waits for a mutex, which stops the clock
	err := served.SetControl(&server.Control{
		Store: c.store, Cache: copied, Authority: c.authority, PeerAuthority: c.authority, Lost: lost, Suspected: lost, Unheard: c.Unheard, Silence: silence,
		Explain: func(ctx context.Context, name unit.Name, src []byte, systemd int) (api.Explanation, error) {
			return advice.Explain(ctx, e, name, src, systemd)
		},
		Foresee: func(ctx context.Context, f api.Foreseen) (api.Prospect, error) { return advice.Foresee(ctx, e, f) },
		Survival: func(ctx context.Context, p *status.Snapshot,
			in machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error) {
			return advice.Survival(ctx, e, p, in)
		},
		ForeseeMove: func(ctx context.Context, f api.ForeseenMove) (api.Prospect, error) {
			return advice.ForeseeMove(ctx, e, f)
		},
	})
	if err != nil {
		c.Fatal(err)
	}
	m.running.Go(func() { _ = copied.Run(ctx) })
	m.running.Go(func() { _ = e.Run(ctx) })
	services := served.Services()
	leader := runner.Runner{Env: services.Env, Writer: services.Writer}
	m.running.Go(func() { volumeoperations.Controller{Runner: leader, Do: services.VolumeTasks}.Run(ctx) })
	m.running.Go(func() { releasequeue.Task{Runner: leader, Releaser: services.Releaser}.Run(ctx) })
	m.running.Go(func() { apppurge.Task{Runner: leader, Purger: services.Purger}.Run(ctx) })
}

func (m *simMachine) hooks(env hook.Env, onDisk *volume.Store) hook.List {
	replicated := replica.New(env, "", "", m.disk.Store, onDisk.NoteChange)
	replicated.Dial = func(context.Context) (net.Conn, error) { return m.cluster.dial(m.name + "/orders") }
	replicated.TakeSnapshot = func(ctx context.Context, dataset string, in api.SnapshotRequest) error {
		_, err := rpc.Do(ctx, m.cluster.client(m.name+"/calls", nil), rpc.At(calls.LocalTakeSnapshotCall, dataset), in)
		return err
	}
	control := must(m.Client("", simControl))
	networks := overlays.New(env, overlays.Config{
		Follow: func(ctx context.Context, names []unit.Network) iter.Seq2[overlay.View, error] {
			return overlay.Follow(ctx, control, names)
		},
		Routes:         func() ([]overlays.Route, error) { return nil, nil },
		Containers:     func() ([]overlays.Container, error) { return nil, nil },
		Alive:          func(overlays.Container) bool { return false },
		Watch:          func(context.Context, func()) {},
		Defined:        func(unit.Network) netip.Prefix { return netip.Prefix{} },
		Drain:          func(context.Context, int) {},
		AwaitWithdrawn: func(context.Context, overlaystate.State, netip.Addr) []string { return nil },
	})
	return hook.List{replicated, volumes.New(env, onDisk), networks, locks.New(env, onDisk), depends.New(env)}
}
