package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	replicated "github.com/clusterd/clusterd/agent/hook/volumes/replica"
	"github.com/clusterd/clusterd/agent/runtime/store"
	copies "github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

// pool is what a machine has of replicated volumes. It outlasts power cuts.
type pool struct {
	dir     *store.Dir // has only the volumes' links, which the hook reads
	disks   map[string]*copyDisk
	keeper  *keeper
	blocked time.Time // until when no stream comes or goes
}

// keeper is a model of one run of clusterd-copies.service: see package agent/volume/replica/keeper.
type keeper struct {
	*machine
	busy     time.Time // until when it does nothing
	conn     net.Conn
	orders   *copies.Orders // nil: it has had none
	datasets map[string]*dataset
	reported copies.Reports // on this connection
}

const roundEvery = 2 * time.Second

func (m *machine) mountPool() {
	if m.pool == nil {
		root := filepath.Join(m.root, m.name+"-pool")
		m.pool = &pool{dir: store.New(root, root), disks: map[string]*copyDisk{}}
	}
	m.startKeeper()
}

// startKeeper replaces the service, and with it all that was only in its memory.
func (m *machine) startKeeper() {
	if old := m.pool.keeper; old != nil && old.conn != nil {
		old.conn.Close()
	}
	m.pool.keeper = &keeper{machine: m, datasets: map[string]*dataset{}}
	m.pool.keeper.tick()
}

func (k *keeper) runs() bool    { return k.on && k.pool.keeper == k }
func (k *keeper) answers() bool { return k.runs() && !time.Now().Before(k.busy) }

func (k *keeper) tick() {
	if k.runs() {
		k.work()
		k.after(k.by(roundEvery), k.tick)
	}
}

// replicationHooks are the real hooks, in clusterd's order.
func (l *link) replicationHooks(env hook.Env) hook.List {
	changed := make(chan struct{}, 1)
	h := replicated.New(env, "", "", l.pool.dir, func() { hook.Signal(changed) })
	h.Dial = l.dialKeeper
	return hook.List{h, volumehook.New(env, writable{&l.volumes, changed})}
}

// writable lists the volumes that have a writable copy.
type writable struct {
	*volumes
	changed chan struct{}
}

func (w writable) Changed() <-chan struct{} { return w.changed }

func (v *volumes) set(name string, there bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.names == nil {
		v.names = map[string]bool{}
	}
	if v.names[name] = true; !there {
		delete(v.names, name)
	}
}

func (l *link) dialKeeper(ctx context.Context) (net.Conn, error) {
	ours, theirs := net.Pipe()
	context.AfterFunc(ctx, func() { ours.Close() })
	return theirs, l.ask(ctx, &question{who: l.who, text: "dial the keeper", fate: func(q *question) {
		if l.gone() || ctx.Err() != nil {
			q.answered <- net.ErrClosed
			return
		}
		k := l.pool.keeper
		k.conn, k.reported = ours, nil
		go k.listen(l, ours)
		q.answered <- nil
	}})
}

// listen hands orders to the simulation. Of those of one moment, only the last counts.
func (k *keeper) listen(l *link, conn net.Conn) {
	var mu sync.Mutex
	var last *copies.Orders
	take := func(*question) {
		mu.Lock()
		defer mu.Unlock()
		if orders := last; orders != nil && k.conn == conn {
			last, k.orders = nil, orders
			k.after(k.dice(k.name+" orders").upTo(20*time.Millisecond), k.work)
		}
	}
	for from := json.NewDecoder(conn); ; {
		var orders copies.Orders
		if from.Decode(&orders) != nil || l.gone() {
			conn.Close()
			return
		}
		mu.Lock()
		last = &orders
		mu.Unlock()
		k.post(&question{who: k.name, text: "orders for the keeper", fate: take})
	}
}

// work carries out the orders, begins the rounds that are due, and reports.
func (k *keeper) work() {
	if !k.answers() || k.orders == nil {
		return
	}
	for name := range k.orders.Datasets {
		if k.pool.disks[name] == nil {
			k.pool.disks[name] = &copyDisk{state: &registry.DatasetCopy{}}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(k.pool.disks)) {
		if k.datasets[name] == nil {
			k.datasets[name] = &dataset{keeper: k, name: name, copyDisk: k.pool.disks[name]}
		}
		d := k.datasets[name]
		order, ordered := k.orders.Datasets[name]
		var rec *registry.Dataset
		if ordered {
			rec = datasetIn(registry.Record{Key: name, Value: order.Record})
		}
		d.follow(rec, order.InUse)
		d.beginRounds()
		if !ordered && !d.hasData() && len(d.kept) == 0 {
			delete(k.datasets, name)
			delete(k.pool.disks, name)
		}
	}
	k.report()
}

func (k *keeper) report() {
	reports := copies.Reports{}
	for name, d := range k.datasets {
		reports[name] = copies.Report{Record: registry.Encode(d.report()), Serves: d.serves}
	}
	if k.conn != nil && !reflect.DeepEqual(reports, k.reported) {
		k.reported = reports
		_ = json.NewEncoder(k.conn).Encode(reports) // an error means that clusterd is gone
	}
}

// link makes a volume's name lead into the pool, or takes that back.
func (k *keeper) link(volume string, linked bool) {
	var err error
	switch _, is := k.pool.dir.Pooled(volume); {
	case linked && !is:
		entry := k.pool.dir.VolumeEntry(volume)
		for _, dir := range []string{filepath.Dir(entry), k.pool.dir.PoolDir()} {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				panic(err)
			}
		}
		err = os.Symlink(filepath.Join(k.pool.dir.PoolDir(), volume), entry)
	case is && !linked:
		err = os.Remove(k.pool.dir.VolumeEntry(volume))
	}
	if err != nil {
		panic(fmt.Sprint("link volume ", volume, ": ", err))
	}
}
