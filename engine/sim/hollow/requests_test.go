package hollow

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/agent/linux/idle"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// BenchmarkScaleRequests is the memory that large requests take on a control machine with 1,000
// machines: first about 100,000 units that would be added, then with these units in the cluster.
// The client is in the same process, and discards the answers.
func BenchmarkScaleRequests(b *testing.B) {
	machines, units := min(1000, machinesMax()), min(api.ChangesMax, unitsMax())
	c := newControl(b, units)
	c.register(machines)
	client := c.serveAPI()
	t := newTable("request\tat once\ttook\tallocated\tresident before\tpeak\tafterwards\tafter")
	measure := func(what, path string, in any) {
		method, body := http.MethodGet, []byte(nil)
		if in != nil {
			var err error
			method = http.MethodPost
			body, err = json.Marshal(in)
			check(b, err)
		}
		for _, n := range []int{1, 8} {
			m := memoryOf(func() {
				var all errgroup.Group
				for range n {
					all.Go(func() error { return discardAnswer(b, client, method, path, body) })
				}
				check(b, all.Wait())
			})
			t.row("%s\t%d\t%.1fs\t%d MiB\t%d MiB\t%d MiB\t%d MiB\t%.0fs", what, n, m.took.Seconds(), m.allocated>>20, m.before>>20, m.peak>>20, m.later>>20, m.waited.Seconds())
		}
	}
	hash := unit.HashOf([]byte(file))
	files := map[unit.Hash][]byte{hash: []byte(file)}
	add, apply := api.Scenario{Files: files}, api.Apply{Files: files}
	for n := range units {
		add.Add = append(add.Add, api.Addition{Unit: nameOf(n), File: hash})
		apply.Changes = append(apply.Changes, api.Change{Name: nameOf(n), File: hash, Target: api.TargetLaunched})
	}
	measure("simulate new units", "/simulate", add)
	measure("dry run", "/dry-run/apply", apply)
	c.write(c.wanted(0, units)...)
	waitFor(c, "units placed", units, 10*time.Minute, func() int { return c.count(registry.AssignmentsPrefix) })
	c.atRest()
	var lose api.Scenario
	for i := range machines / 3 {
		lose.Lose = append(lose.Lose, machineID(i))
	}
	measure("simulate a third lost", "/simulate", lose)
	measure("list of units", "/units", nil)
	measure("overview", "/overview", nil)
	measure("metrics of units", "/metrics/units", nil)
	measure("snapshot", "/snapshot", nil)
	t.print(b)
}

// register writes the records of machines that are up.
func (c *control) register(machines int) {
	ops := make([]registry.Op, 0, 2*machines)
	for i := range machines {
		ops = append(ops, registry.Op{Key: registry.MachineKey(machineID(i)), Value: registry.Encode(record(i))},
			registry.Op{Key: registry.AliveKey(machineID(i)), Value: registry.Encode(&registry.Alive{Incarnation: "boot"})})
	}
	c.write(ops...)
}

// serveAPI runs an engine and the API on one copy of the registry, and returns a local client.
func (c *control) serveAPI() *http.Client {
	mirror := registry.NewCache(c.store, server.CacheRanges(), c.log)
	e, err := engine.New(engine.Config{Store: c.store, Cache: mirror, Machine: "c", Log: c.log})
	check(c, err)
	s, err := server.New(server.Config{Cluster: clusterID, Machine: "c", Log: c.log})
	check(c, err)
	check(c, s.SetControl(&server.Control{Store: c.store, Cache: mirror, Authority: c.authority,
		Foresee: func(ctx context.Context, f api.Foreseen) (api.Prospect, error) { return advice.Foresee(ctx, e, f) }}))
	socket := &net.UnixAddr{Name: filepath.Join(c.TempDir(), "s"), Net: "unix"}
	l, err := net.ListenUnix("unix", socket)
	check(c, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running errgroup.Group
	running.Go(func() error { _ = mirror.Run(ctx); return nil }) // its only error is ctx's
	running.Go(func() error { s.Run(ctx); return nil })
	go idle.ReleaseMemory(ctx)
	running.Go(func() error {
		idle.ReleaseMemory(ctx)
		return nil
	})
	running.Go(func() error { return e.Run(ctx) })
	running.Go(func() error { return s.ServeUnix(ctx, l) })
	c.Cleanup(func() { cancel(); check(c, running.Wait()) })
	c.until("the engine leads", e.Leading)
	dial := func(context.Context, string, string) (net.Conn, error) { return net.DialUnix("unix", nil, socket) }
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

func discardAnswer(b *testing.B, client *http.Client, method, path string, body []byte) error {
	request, err := http.NewRequestWithContext(b.Context(), method, "http://clusterd"+api.PathPrefix+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		b.Errorf("%s: %s", path, text)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// memory is what some work took, in bytes.
type memory struct {
	took, waited        time.Duration
	allocated           uint64
	before, peak, later int64 // resident
}

func memoryOf(work func()) (m memory) {
	runtime.GC()
	debug.FreeOSMemory()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m.before = ownUsage().RSS
	ctx, done := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for backoff.Sleep(ctx, 5*time.Millisecond) {
			m.peak = max(m.peak, ownUsage().RSS)
		}
	})
	begun := time.Now()
	work()
	m.took = time.Since(begun)
	done()
	sampling.Wait()
	runtime.ReadMemStats(&after)
	begun = time.Now()
	for ownUsage().RSS > m.before*5/4 && time.Since(begun) < 30*time.Second {
		time.Sleep(time.Second)
	}
	m.allocated, m.later, m.waited = after.TotalAlloc-before.TotalAlloc, ownUsage().RSS, time.Since(begun)
	return m
}
