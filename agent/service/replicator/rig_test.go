package replicator

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// rigUnit has the one container of a machine.
const rigUnit = "db.service"

// rig is three replicators on simulated machines, in simulated time. The test plays the leader.
type rig struct {
	*testing.T
	network *hostsim.Network
	a, b, c *rigMachine
	// orders are by dataset. At first, a is to hold "data" and b to stand by, but nobody was told.
	orders map[string]*registry.Dataset

	clusterID string
}

type rigMachine struct {
	*hostsim.Machine
	rig        *rig
	replicator *replicator
	ctx        context.Context
	inUse      bool        // what the next orders say
	deaf       bool        // it gets no orders
	cut        atomic.Bool // from the other replicators
	used       atomic.Pointer[[]*store.Container]
}

func withRig(t *testing.T, test func(*rig)) {
	dir, err := os.MkdirTemp("/dev/shm", "keeper")
	must(t, err)
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, network: hostsim.NewNetwork(1), orders: map[string]*registry.Dataset{"data": {
			Volumes: []string{"data"}, Copies: 2, MaxLossMs: 60_000, Term: &registry.Term{Epoch: 1, Count: 1}, Primary: "a", Standbys: []string{"b"},
			Addresses: map[string]string{"a": "192.0.2.1", "b": "192.0.2.2", "c": "192.0.2.3"},
		}}}
		byID := map[string]*rigMachine{}
		r.network.Passes = func(from, to string) bool { return byID[to] != nil && !byID[from].cut.Load() && !byID[to].cut.Load() }
		for _, id := range []string{"a", "b", "c"} {
			m := &rigMachine{Machine: r.network.Add(id, filepath.Join(dir, id)), rig: r}
			m.Containers = func() []*store.Container { return *m.used.Load() }
			m.runContainer()
			m.launch()
			byID[id] = m
			defer m.Crash()
		}
		r.a, r.b, r.c = byID["a"], byID["b"], byID["c"]
		test(r)
	})
}

func (m *rigMachine) launch() {
	m.Start(func(ctx context.Context, h *host.Host) func() {
		k := newReplicator(h, slog.New(slog.NewTextHandler(m.rig.Output(), nil)).With("on", m.ID))
		m.replicator, m.ctx, k.stopping = k, ctx, ctx.Done()
		k.workers.Go(func() { <-ctx.Done() })
		return k.workers.Wait
	})
}

// enter counts the test's goroutine among the replicator's, so that a replicator that is killed during a
// call does not end before the workers that the call starts.
func (m *rigMachine) enter() (leave func()) {
	m.replicator.workers.Add(1)
	return m.replicator.workers.Done
}

// start runs a new replicator with the present orders, as after PowerCut, SetBack, Crash or Stop.
func (m *rigMachine) start() {
	m.launch()
	m.tell()
}

// tell gives the machine the orders that name it.
func (m *rigMachine) tell() {
	if m.deaf || m.ctx.Err() != nil {
		return
	}
	orders := replica.Orders{Machine: m.ID, Cluster: m.rig.clusterID, Datasets: map[string]replica.Order{}}
	for name, o := range m.rig.orders {
		if o.Primary == m.ID || slices.Contains(o.Standbys, m.ID) || slices.Contains(o.Dropped, m.ID) {
			orders.Datasets[name] = replica.Order{Record: registry.Encode(o), InUse: m.inUse, Users: []unit.Name{rigUnit}}
		}
	}
	defer m.enter()()
	m.replicator.take(m.ctx, orders)
}

// tell changes the order of "data", and gives all machines their orders.
func (r *rig) tell(changes ...func(*registry.Dataset)) {
	for _, change := range changes {
		change(r.orders["data"])
	}
	for _, m := range []*rigMachine{r.a, r.b, r.c} {
		m.tell()
	}
	r.pass(10 * time.Millisecond)
}

// pass lets simulated time go by.
func (r *rig) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (r *rig) until(what string, holds func() bool) {
	r.Helper()
	for end := time.Now().Add(5 * time.Minute); !holds(); r.pass(100 * time.Millisecond) {
		if time.Now().Before(end) {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(r.orders)) {
			r.Logf("%s: %v\na: %v\nb: %v\nc: %v", name, r.orders[name], r.a.report(name), r.b.report(name), r.c.report(name))
		}
		r.Fatalf("never: %s", what)
	}
}

// await returns a machine's report of "data", once that is of the order's term and as wanted.
func (r *rig) await(
	m *rigMachine, what string, holds func(*registry.DatasetReplica) bool,
) (report *registry.DatasetReplica) {
	r.Helper()
	r.until(what, func() bool {
		report = m.report("data")
		return report.Term.Compare(r.orders["data"].Term) == 0 && holds(report)
	})
	return report
}

// replicate returns once a text that the primary has written to "data" is on all standbys.
func (r *rig) replicate(text string) {
	r.Helper()
	o, byID := r.orders["data"], map[string]*rigMachine{"a": r.a, "b": r.b, "c": r.c}
	primary := byID[o.Primary]
	r.tell()
	r.until("the holder serves", func() bool { return primary.serves("data") })
	r.tell(func(o *registry.Dataset) { o.Started = true })
	primary.write("data", text)
	for _, id := range o.Standbys {
		r.until(id+" has "+text, func() bool { return byID[id].newest("data", "data") == text })
	}
	r.await(primary, "all are in sync", func(c *registry.DatasetReplica) bool { return len(c.InSync) == len(o.Standbys) })
}

// elect begins an election for "data", and returns once a machine serves its newest snapshot.
func (r *rig) elect(m *rigMachine) {
	r.Helper()
	r.tell(func(o *registry.Dataset) { o.Term.Count++; o.Phase = registry.DatasetPhase_DATASET_ELECTING })
	origin := r.await(m, "it reports its snapshot", func(c *registry.DatasetReplica) bool { return c.Newest != "" }).Newest
	r.tell(func(o *registry.Dataset) {
		o.Term.Count++
		o.Standbys = slices.DeleteFunc(append(o.Standbys, o.Primary), func(id string) bool { return id == m.ID })
		o.Phase, o.Primary, o.Origin, o.Started = registry.DatasetPhase_DATASET_SERVING, m.ID, origin, true
	})
	r.await(m, "the new holder serves", func(*registry.DatasetReplica) bool { return m.serves("data") })
}

// report is empty if there is none.
func (m *rigMachine) report(dataset string) *registry.DatasetReplica {
	reports, _ := m.replicator.allReports()
	record := registry.Record{Value: reports[dataset].Record}
	if report, err := registry.Decode[registry.DatasetReplica](record); err == nil {
		return report
	}
	return &registry.DatasetReplica{}
}

func (m *rigMachine) serves(dataset string) bool {
	reports, _ := m.replicator.allReports()
	return reports[dataset].Serves
}

// file is the one that write and read use.
func (m *rigMachine) file(volume string) string { return m.Store.Volumes().Dir(volume) + "/file" }

// write replaces a volume's text, with fsync. It makes a plain volume if there is none.
func (m *rigMachine) write(volume, text string) {
	m.rig.Helper()
	_, err := m.Store.Volumes().Ensure(volume)
	must(m.rig.T, err)
	must(m.rig.T, m.Write(m.file(volume), text, true))
}

// read returns the text that a unit would find in a volume; empty: none.
func (m *rigMachine) read(volume string) string {
	text, _ := os.ReadFile(m.file(volume))
	return string(text)
}

// newest returns a volume's text in the newest snapshot; empty: none.
func (m *rigMachine) newest(dataset, volume string) string {
	d := m.replicator.find(dataset)
	if d == nil {
		return ""
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	text, _ := os.ReadFile(filepath.Join(d.path(d.newest()), volume, "file"))
	return string(text)
}

// runContainer replaces the machine's one container, which belongs to a unit and has these volumes.
func (m *rigMachine) runContainer(volumes ...string) {
	c := &store.Container{Live: &store.Live{}}
	c.Name, c.Unit = "db", rigUnit
	for _, name := range volumes {
		c.Volumes = append(c.Volumes, store.Volume{Name: name})
	}
	m.used.Store(&[]*store.Container{c})
}
