package hollow

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/linux/idle"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// BenchmarkScaleNames is what it costs a control machine that programs everywhere look
// units up by name: each machine asks for some, over a connection of its own. One name is
// asked for by all machines, one by a hundred, and the others by this machine only. It
// counts who hears of a change, and fails if a machine that didn't ask hears of it.
func BenchmarkScaleNames(b *testing.B) {
	machines, units := machinesMax(), unitsMax()
	d := newDirectory(b, machines, units)
	t := newTable("units\tmachines\tnames each\tall told\tmemory\ta name\tidle CPU")
	changes := newTable("names each\tchanged\tmachines told\tthe last after")
	before := 0
	for _, each := range []int{2, 10} {
		b.Run(fmt.Sprintf("names=%d", each), func(b *testing.B) {
			empty := heap()
			begun := time.Now()
			ch := startChild(b, "names", callersConfig{API: d.address, CA: d.ca, CAKey: d.key, Machines: machines, Names: each, Units: units})
			defer ch.end()
			waitFor(b, "names told", machines*each, 10*time.Minute, func() int { return int(ask[[2]int64](ch, "count")[0]) })
			told := time.Since(begun)
			full := heap() - empty
			used, calm := ownUsage().CPU, 10*time.Second
			time.Sleep(calm)
			used = ownUsage().CPU - used
			aName := "" // what eight more names take, without the connection's share
			if before > 0 {
				aName = fmt.Sprintf("%d bytes", (full-before)/(machines*8))
			}
			before = full
			t.row("%d\t%d\t%d\t%.1fs\t%d MiB\t%s\t%.1f%%", units, machines, each, told.Seconds(), full>>20, aName, 100*used.Seconds()/calm.Seconds())
			b.ReportMetric(float64(full)/float64(machines)/1024, "KiB/machine")
			for _, change := range []struct {
				of   string
				unit int
				want int
			}{
				{"a name that nobody asks for", units - 1, 0},
				{"a name of one machine", nameAsked(machines/2, 2, units), min(1, each-2)},
				{"a name of a hundred", nameAsked(0, 1, units), min(100, machines)},
				{"a name of all", nameAsked(0, 0, units), machines},
			} {
				ask[[]int64](ch, "woken")
				begun := time.Now()
				d.fail(change.unit)
				heard := d.heard(ch, change.want)
				last := "-"
				if change.want > 0 {
					last = time.Unix(0, ask[[2]int64](ch, "last")[0]).Sub(begun).Round(time.Millisecond / 10).String()
				}
				changes.row("%d\t%s\t%d\t%s", each, change.of, heard, last)
				if heard != change.want {
					b.Errorf("%s changed, and %d machines were told, not %d", change.of, heard, change.want)
				}
			}
		})
	}
	t.print(b)
	changes.print(b)
}

// heap is the memory in use, stacks and all, after a collection.
func heap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// directory is a control machine's API over a registry in memory.
type directory struct {
	testing.TB
	store   *mem.Store
	address string
	ca, key []byte
	each    int          // units of a machine
	failed  map[int]bool // units that don't run
}

// newMachines fills a registry with living machines.
func newMachines(tb testing.TB, machines int) *directory {
	authority, err := pki.NewAuthority(clusterID, "cluster", time.Now())
	check(tb, err)
	d := &directory{TB: tb, store: mem.New(mem.Options{}), failed: map[int]bool{}, ca: authority.CertificatePEM()}
	d.key, err = authority.KeyPEM()
	check(tb, err)
	d.write(registry.Op{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Version: 1, Id: clusterID, Epoch: 1, MembersWanted: 1})})
	for i := range machines {
		d.write(registry.Op{Key: registry.MachineKey(machineID(i)), Value: registry.Encode(record(i))},
			registry.Op{Key: registry.AliveKey(machineID(i)), Value: registry.Encode(&registry.Alive{Incarnation: "boot"})})
	}
	return d
}

// newDirectory serves a registry with units that run, spread over machines.
func newDirectory(tb testing.TB, machines, units int) *directory {
	d, file := newMachines(tb, machines), unit.HashOf([]byte(file))
	d.each = (units + machines - 1) / machines
	for n := range units {
		name, op := service(n), unitOf(n, file)
		op.Key = registry.UnitKey(name)
		d.write(op, d.observed(n, "active"), registry.Op{
			Key: registry.AssignmentKey(d.machine(n), name), Value: registry.Encode(&registry.Assignment{File: string(file), Target: registry.Target_LAUNCHED, Generation: 1}),
		})
	}
	d.serve()
	return d
}

// service is the n-th unit, and s with its number its name.
func service(n int) unit.Name { return unit.Name(fmt.Sprintf("s%d.service", n)) }

func (d *directory) machine(n int) registry.MachineID { return machineID(n / d.each) }

func (d *directory) observed(n int, active string) registry.Op {
	return registry.Op{Key: registry.ObservedKey(d.machine(n), service(n)), Value: registry.Encode(&registry.Observed{
		Load: "loaded", Active: active, Sub: "running", Generation: 1, Incarnation: "boot", SinceUnixUs: 1,
	})}
}

func (d *directory) write(ops ...registry.Op) {
	_, err := d.store.Commit(context.Background(), nil, ops)
	check(d, err)
}

// fail has a unit fail, or run again.
func (d *directory) fail(n int) {
	d.failed[n] = !d.failed[n]
	d.write(d.observed(n, map[bool]string{false: "active", true: "failed"}[d.failed[n]]))
}

// heard waits until so many machines were told of something, and returns how many were a
// moment later.
func (d *directory) heard(ch *child, want int) (heard int) {
	count := func() int {
		for _, n := range ask[[]int64](ch, "woken") {
			heard += int(n)
		}
		return heard
	}
	waitFor(d, "machines told", want, time.Minute, count)
	time.Sleep(300 * time.Millisecond) // for those that should not be
	return count()
}

func (d *directory) serve() {
	authority, err := pki.ParseAuthority(d.ca, d.key)
	check(d, err)
	cert, key, err := authority.NewCertificate(pki.Identity{Cluster: clusterID, Role: pki.Control, Name: string(machineID(0))}, nil, time.Now())
	check(d, err)
	credentials, err := pki.NewCredentials(d.ca, cert, key)
	check(d, err)
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	s, err := server.New(server.Config{Version: "hollow", Cluster: clusterID, Machine: machineID(0), Credentials: credentials, Log: log})
	check(d, err)
	c := &server.Control{Store: d.store, Cache: registry.NewCache(d.store, server.CacheRanges(), log), Authority: authority, PeerAuthority: authority}
	check(d, s.SetControl(c))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(d, err)
	d.address = l.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Cache.Run(ctx) }) // its only error is ctx's
	running.Go(func() { s.Run(ctx) })
	running.Go(func() { idle.ReleaseMemory(ctx) })
	running.Go(func() { idle.ReleaseMemory(ctx) })
	running.Go(func() { check(d, s.ServeTLS(ctx, l)) })
	d.Cleanup(func() { cancel(); running.Wait() })
	waitFor(d, "registry copied", 1, 10*time.Minute, func() int { return int(min(c.Cache.Revision(), 1)) })
}

// nameAsked returns the k-th unit that a machine asks for: first the one that all ask for,
// second the one for its group of a hundred, and then its own, spread over the cluster.
func nameAsked(machine, k, units int) int {
	switch k {
	case 0:
		return 0
	case 1:
		return 1 + machine/100
	}
	const stride = 611_953 // a prime: no two machines meet
	return units/10 + (machine*8+k-2)*stride%(units-units/10-1)
}

// callersConfig is what the parent says to the process of machines that follow names or networks.
type callersConfig struct {
	API       string
	CA, CAKey []byte
	Machines  int
	Names     int // that each asks for
	Units     int
}

// serveLookers follows names for many machines.
func serveLookers(in io.Reader, out io.Writer) error {
	return serveCallers(in, out, func(ctx context.Context, config callersConfig, i int, client *api.Client, told func()) error {
		var names []string
		for k := range config.Names {
			names = append(names, strings.TrimSuffix(string(service(nameAsked(i, k, config.Units))), ".service"))
		}
		slices.Sort(names)
		for n, err := range client.Names(ctx, api.NamesRequest{Names: names, Follow: true}) {
			if err != nil {
				return err
			}
			if len(n.Places) != 1 {
				return fmt.Errorf("follow names: want one place, got %v", n)
			}
			told()
		}
		return nil
	})
}

// serveCallers runs follow for many machines, each with a connection of its own. follow calls told for each message.
func serveCallers(in io.Reader, out io.Writer, follow func(ctx context.Context, config callersConfig, machine int, client *api.Client, told func()) error) error {
	lines := bufio.NewReader(in)
	var config callersConfig
	if err := readJSON(lines, &config); err != nil {
		return err
	}
	authority, err := pki.ParseAuthority(config.CA, config.CAKey)
	if err != nil {
		return err
	}
	told, woken := newStamps(1), make([]atomic.Int64, config.Machines)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	starting := make(chan struct{}, 64) // machines that ask for the first time
	for i := range config.Machines {
		starting <- struct{}{}
		cert, key, err := authority.NewCertificate(pki.Identity{Cluster: clusterID, Role: pki.Machine, Name: string(machineID(i))}, nil, time.Now())
		if err != nil {
			return err
		}
		credentials, err := pki.NewCredentials(config.CA, cert, key)
		if err != nil {
			return err
		}
		client, err := api.Dial("https://"+config.API, credentials.ClientTLS(pki.Control))
		if err != nil {
			return err
		}
		running.Go(func() {
			defer client.Close()
			started := sync.OnceFunc(func() { <-starting })
			defer started()
			err := follow(ctx, config, i, client, func() {
				started()
				told.count.Add(1)
				told.at[0].Store(time.Now().UnixNano())
				woken[i].Add(1)
			})
			if ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, "machine", i, "no longer follows:", err)
			}
		})
	}
	return answer(lines, out, told, newStamps(1), woken)
}
