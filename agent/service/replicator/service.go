package replicator

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/activation"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/run"
)

// Service declares clusterd-copies.service. It has no mount namespace of its own, because it
// mounts the pool for the whole machine. At a shutdown it stops after the units whose volumes it
// replicates, and before the network. The watchdog kills, since a stopped process takes no other signal.
func Service() service.Service {
	const head = "[Unit]\nDescription=Copies of replicated volumes on this machine\n"
	return service.Service{Name: "clusterd-copies", Run: Run, Trigger: service.Socket, TriggerUnit: head + `
[Socket]
ListenStream=` + replica.Socket + `
ListenStream=` + replica.CallSocket + `
SocketMode=0600
RemoveOnStop=yes
`, Unit: head + `After=network.target network-online.target
CollectMode=inactive-or-failed

[Service]
ExecStart=` + service.RunCommand + `
Restart=on-failure
RestartPreventExitStatus=2
RestartSec=1
WatchdogSec=15
WatchdogSignal=KILL
KillMode=mixed
TimeoutStopSec=20
OOMScoreAdjust=-900
OOMPolicy=continue
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictRealtime=yes
LockPersonality=yes
SystemCallArchitectures=native
`}
}

// Run is the service's process.
func Run(ctx context.Context, log io.Writer) error {
	sockets, err := activation.Listeners()
	if err != nil || len(sockets) != 2 {
		return errors.Join(errors.New("run clusterd-copies: systemd passed no socket; start clusterd-copies.socket instead"), err)
	}
	dir, err := runtime.SystemDir()
	if err != nil {
		return err
	}
	h, err := host.System(dir.Dir, "", registry.CopiesPort)
	if err != nil {
		return err
	}
	h.Storage = host.Btrfs{Disks: diskspace.Client{Socket: diskspace.Socket}}
	k := newReplicator(h, slog.New(slog.NewTextHandler(log, nil)))
	k.control, err = api.Dial("unix://"+replica.RelaySocket, nil)
	if err != nil {
		return err
	}
	defer k.control.Close()
	k.workers.Go(func() { k.feedWatchdog(ctx) })
	k.serveClusterd(ctx, sockets[0], sockets[1])
	return nil
}

// Serve takes clusterd's orders and calls until ctx ends. Unlike [Run], it reaches no control machine.
func Serve(ctx context.Context, h *host.Host, orders, calls net.Listener, log *slog.Logger) {
	newReplicator(h, log).serveClusterd(ctx, orders, calls)
}

func (k *replicator) serveClusterd(ctx context.Context, orders, calls net.Listener) {
	defer context.AfterFunc(ctx, func() { orders.Close() })()
	defer k.workers.Wait()
	k.workers.Go(func() { k.serveCalls(ctx, calls) })
	for {
		conn, err := orders.Accept()
		if ctx.Err() != nil {
			return
		} else if err != nil {
			continue // the connection was given up before it was accepted
		}
		k.talk(ctx, conn)
	}
}

// replicator is the datasets of one machine.
type replicator struct {
	store    *store.Dir
	host     *host.Host
	log      *slog.Logger
	workers  sync.WaitGroup
	changed  chan struct{}   // a report has
	ordered  chan struct{}   // orders have arrived, which the heartbeats must follow
	stopping <-chan struct{} // closed at the service's stop; only for calls
	started  time.Time
	control  *api.Client // for calls about backups, which clusterd passes to a control machine

	// The first orders set these.
	machine    string
	pki        pki.Dir
	fenceEnded string
	leases     fence.Leases
	secrets    string

	heartbeats sync.Once // without orders for the datasets, they would end all grants
	diskWatch  diskWatch

	checking  chan struct{} // full while a backup is checked
	measuring chan struct{} // full while sizes are measured for a caller

	pressure  atomic.Pointer[pressure] // nil until the pool was looked at
	freeBytes atomic.Int64             // that programs see in the pool
	scrubbing chan struct{}            // full during a scrub; it guards scrubbed
	scrubbed  poolScrub

	verifying slowCall[verification.Result]

	downloading   chan struct{} // has a value for each download that runs restic
	promisedBytes atomic.Int64  // that these have yet to write

	linking  sync.Mutex // held while a volume's link changes
	sighting sync.Mutex // held while the record of a backup repository changes

	opening sync.Mutex
	disk    string    // that the pool is to be on
	pool    host.Pool // nil until it is open

	mu        sync.Mutex
	datasets  map[string]*dataset
	reports   replica.Reports
	cluster   string // as backups name it
	hasOrders bool   // clusterd has read them from the registry
	flushedAt time.Time
	trouble   error // of the pool or the port; it concerns all datasets

	isDiskShared bool // SharedDisk= of the latest orders; mu guards it, too
}

func newReplicator(h *host.Host, log *slog.Logger) *replicator {
	return &replicator{store: h.Store, host: h, log: log, changed: make(chan struct{}, 1), datasets: map[string]*dataset{}, reports: replica.Reports{},
		checking: make(chan struct{}, 1), measuring: make(chan struct{}, 1), scrubbing: make(chan struct{}, 1),
		downloading: make(chan struct{}, downloadsMax), ordered: make(chan struct{}, 1), started: time.Now(),
		control: api.Within("no control machine", http.NotFoundHandler())}
}

// talk serves one connection of clusterd.
func (k *replicator) talk(ctx context.Context, conn net.Conn) {
	talking, end := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer end()
	context.AfterFunc(talking, func() { conn.Close() })
	writer.Go(func() {
		for to := json.NewEncoder(conn); ; {
			select {
			case <-talking.Done():
				return
			case <-k.changed:
			}
			if reports, whole := k.allReports(); whole && to.Encode(reports) != nil {
				end()
			}
		}
	})
	for from := json.NewDecoder(conn); ; {
		var orders replica.Orders
		if from.Decode(&orders) != nil {
			return
		}
		k.take(ctx, orders)
	}
}

// allReports returns false until each dataset has one: clusterd withdraws those that are missing.
func (k *replicator) allReports() (replica.Reports, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.diskWatch.hungFor() > 0 {
		return k.hungReports(), true
	}
	return maps.Clone(k.reports), len(k.reports) == len(k.datasets) && len(k.datasets) > 0 || len(k.datasets) == 0 && k.machine != "" && k.trouble == nil
}

// take hands each dataset its order. Those in the pool that have none are only reported.
func (k *replicator) take(ctx context.Context, orders replica.Orders) {
	k.opening.Lock()
	k.disk = orders.Pool
	k.opening.Unlock()
	if k.machine == "" {
		_, err := k.openPool()
		k.mu.Lock()
		k.secrets = orders.Secrets
		k.machine, k.pki, k.trouble = orders.Machine, pki.Dir{Path: orders.PKI}, err
		k.fenceEnded, k.leases = orders.FenceEnded, k.host.Leases(filepath.Dir(orders.FenceEnded))
		k.mu.Unlock()
		k.workers.Go(func() { k.maintain(ctx) })
		k.workers.Go(func() { k.tendSpace(ctx) })
	}
	found, _ := os.ReadDir(k.store.Volumes().PoolDir()) // the pool's trouble is reported
	// The lock must not wait for the disk.
	found = slices.DeleteFunc(found, func(e os.DirEntry) bool {
		_, err := os.Stat(k.store.Path("pool", e.Name(), stateFile))
		return err != nil
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range found {
		k.ensure(ctx, e.Name())
	}
	defer hook.Signal(k.changed)
	if orders.Unread {
		for _, d := range k.datasets {
			hook.Signal(d.wake) // a new one has no report yet
		}
		return
	}
	k.hasOrders = true
	k.isDiskShared = orders.SharedDisk
	k.cluster = restic.Writer(orders.Cluster, orders.Epoch)
	for name := range orders.Datasets {
		k.ensure(ctx, name)
	}
	for name, d := range k.datasets {
		next := order{clusterID: orders.Cluster, epoch: orders.Epoch}
		if o, has := orders.Datasets[name]; has {
			next.Dataset, _ = registry.Decode[registry.Dataset](registry.Record{Value: o.Record}) // clusterd has read it
			next.inUse, next.attempt, next.starting = o.InUse, o.Attempt, o.Starting
			next.starters, next.fresh, next.users = o.Starters, o.Fresh, o.Users
		}
		d.next.Store(&next)
		hook.Signal(d.wake)
	}
	k.heartbeats.Do(func() { k.workers.Go(func() { k.sendHeartbeats(ctx) }) })
	hook.Signal(k.ordered)
}

// ensure starts a dataset's worker. The lock is held.
func (k *replicator) ensure(ctx context.Context, name string) {
	if k.datasets[name] == nil && run.IsName(name) {
		d := newDataset(k, name)
		k.datasets[name] = d
		k.workers.Go(func() { d.run(ctx) })
	}
}

// publish takes a dataset's report. It returns false if the dataset has ended: it has no order,
// and nothing is left of it.
func (k *replicator) publish(d *dataset, r replica.Report, empty bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if empty && d.next.Load().Dataset == nil {
		delete(k.datasets, d.name)
		delete(k.reports, d.name)
		hook.Signal(k.changed)
		return false
	}
	if had, has := k.reports[d.name]; !has || !had.Equal(r) || !had.InSyncUntil.Equal(r.InSyncUntil) {
		k.reports[d.name] = r
		hook.Signal(k.changed)
	}
	return true
}

func (k *replicator) openPool() (host.Pool, error) {
	k.opening.Lock()
	defer k.opening.Unlock()
	var err error
	if k.pool == nil {
		k.pool, err = k.host.Open(k.store.Volumes().PoolDir(), k.disk)
	}
	return k.pool, err
}

// maintain keeps room in the pool, and the port open.
func (k *replicator) maintain(ctx context.Context) {
	listening := false
	startWatch := sync.OnceFunc(func() { k.workers.Go(func() { k.watchDisk(ctx) }) })
	for more := true; more; more = backoff.Sleep(ctx, time.Second) {
		p, err := k.openPool()
		if err == nil {
			startWatch()
			k.opening.Lock()
			disk := k.disk
			k.opening.Unlock()
			err = errors.Join(k.keepSpace(p), p.CheckOn(disk))
		}
		if !listening {
			if serve, failed := k.host.Peers.Listen(k.pki); failed != nil {
				err = errors.Join(err, failed)
			} else {
				listening = true
				k.workers.Go(func() { serve(ctx, k.peerServer()) })
			}
		}
		k.mu.Lock()
		k.trouble = err
		k.mu.Unlock()
	}
}

func (k *replicator) problem() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.trouble
}
