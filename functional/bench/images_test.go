package bench

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/time/rate"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkImagePush counts what clusterctl sends for an image whose last layer has changed.
func BenchmarkImagePush(b *testing.B) {
	const layerBytes, extraBytesMax = 8 << 20, 100_000
	c := benchCluster(b)
	socket := filepath.Join(b.TempDir(), "api")
	listener, err := net.Listen("unix", socket)
	c.Check(err)
	r := startRelay(c, listener, rate.Inf, func() (net.Conn, error) { return net.Dial("unix", c.Lab.Socket("m1")) })
	c.Env = []string{"CLUSTERCTL_ENDPOINT=unix://" + socket}
	base := testimages.RandomImage(c, nil, 3, layerBytes)
	archive := filepath.Join(b.TempDir(), "app.tar")
	push := func() int64 {
		c.Check(tarball.WriteToFile(archive, name.MustParseReference("app:1"),
			testimages.RandomImage(c, base, 1, layerBytes)))
		c.Ctl("image", "push", archive)
		return r.fromClients.Swap(0)
	}
	first, extra := push(), push()-layerBytes
	t := newTable("A push\tSent\tGoal")
	t.row("the first, with four layers of %d MiB\t%.1f MiB", layerBytes>>20, float64(first)/(1<<20))
	t.row("after a change in the last layer\tthat layer and %.1f kB\tunder %d kB more", float64(extra)/1000, extraBytesMax/1000)
	t.print(b)
	b.ReportMetric(float64(extra), "extra-bytes")
	b.ReportMetric(0, "ns/op")
	if extra < 0 || extra >= extraBytesMax {
		b.Errorf("%d bytes were sent besides the changed layer; want 0 to %d", extra, extraBytesMax)
	}
}

// BenchmarkImageSpread starts a new image on one machine, and another of the same size on five.
func BenchmarkImageSpread(b *testing.B) {
	const machines, layers, layerBytes = 5, 4, 125 << 20
	c := cluster.Boot(b, lab.Options{Name: benchName(), Machines: machines})
	host, r := slowRegistry(c, machines)
	t := newTable("A new image of 500 MiB\tUntil it runs\tSent by the registry\tCPU of the machines\tHost load")
	start := func(unit, placement string, count int) (took time.Duration, sent float64) {
		c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{unit + ":1": testimages.RandomImage(c, nil, layers, layerBytes)}))
		file := c.File(unit+".container", "[Container]\nImage="+host+"/"+unit+":1\nExec=sleep infinity\nNetwork=none\n[X-Cluster]\n"+placement)
		c.Must("m1", "sync") // or the first pull would wait for the registry's writes
		before := cpuOfMachines(c, machines)
		took = timed(c, "start", "--timeout=5m", file)
		cpu := cpuOfMachines(c, machines) - before
		sent = float64(r.toClients.Swap(0)) / (layers * layerBytes)
		if seen := cluster.Summary(c.Units(unit + ".service")); strings.Count(seen, "active/running") != count {
			b.Fatalf("want it running on %d machines; seen:\n%s", count, seen)
		}
		t.row("on %d of %d machines\t%.1f s\t%.2f times\t%.1f s\t%s", count, machines, took.Seconds(), sent, cpu.Seconds(), measurement.HostLoad(c))
		return took, sent
	}
	one, _ := start("one", "", 1)
	all, sent := start("all", "Global=yes\n", machines)
	t.row("ratio, and goals\t%.2f (≤ 1.5)\t(≤ 2)", float64(all)/float64(one))
	t.print(b)
	report(b, all, "s")
	b.ReportMetric(float64(all)/float64(one), "x-one-machine")
	goal.AtMost(b, "five machines, ratio to one", float64(all)/float64(one), 1.5)
	if sent > 2 {
		b.Errorf("the registry sent the image %.2f times; want at most 2", sent)
	}
}

// BenchmarkImageAlone pulls a unit's image that no other machine has. A pull into another store
// doesn't ask clusterd, and is the floor.
func BenchmarkImageAlone(b *testing.B) {
	const rounds, layers, layerBytes = 7, 2, 10 << 20
	c := benchCluster(b)
	host, _ := slowRegistry(c, 3)
	c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{"alone:1": testimages.RandomImage(c, nil, layers, layerBytes)}))
	image := host + "/alone:1"
	// The control machine looks for sources only if a unit needs the image.
	c.Ctl("load", c.File("alone.container", "[Container]\nImage="+image+"\nPull=never\n[X-Cluster]\nGlobal=yes\n"))
	var asking, floor []time.Duration
	for range rounds {
		for store, times := range map[string]*[]time.Duration{"": &asking, "--root /var/lib/other": &floor} { // in random order
			*times = append(*times, microseconds(c, c.Script("m2", stopwatch+fmt.Sprintf(
				"sync; timed nsrun-image %[1]s pull --quiet %[2]s; nsrun-image %[1]s rmi %[2]s >/dev/null", store, image)))...)
		}
	}
	ratio := middle(ratios(asking, floor))
	t := newTable("A pull of 20 MiB\tWith clusterd\tWithout\tRatio\tGoal\tHost load")
	t.row("no neighbour has it\t%s\t%s\t%.3f\t≤ 1.02\t%s", ms(middle(asking)), ms(middle(floor)), ratio, measurement.HostLoad(c))
	t.print(b)
	report(b, middle(asking), "ms")
	b.ReportMetric(ratio, "x-without")
	goal.AtMost(b, "a pull, ratio to one without clusterd", ratio, 1.02)
}

// cpuOfMachines is the time that all their processes have used.
func cpuOfMachines(c *cluster.Cluster, machines int) (sum time.Duration) {
	for i := range machines {
		sum += microseconds(c, c.Script(fmt.Sprint("m", i+1), `sed -n 's/^usage_usec //p' "$(findmnt -nfo TARGET -t cgroup2)/cpu.stat"`))[0]
	}
	return sum
}

// slowRegistry returns another address of the lab's registry, at which it sends 20 MB/s in all.
func slowRegistry(c *cluster.Cluster, machines int) (host string, _ *relay) {
	c.Helper()
	listener, err := c.Lab.Listen()
	c.Check(err)
	host = listener.Addr().String()
	for i := range machines {
		c.Script(fmt.Sprint("m", i+1), `printf '[Registry %s]\nCAFile=/etc/nsrun/registry-ca.crt\n' `+host+` >>/etc/nsrun/registries.conf`)
	}
	_, port, _ := net.SplitHostPort(lab.RegistryAddress)
	address, _, _ := net.SplitHostPort(host)
	return host, startRelay(c, listener, 20e6, func() (net.Conn, error) {
		return c.Lab.Dial(c.Context(), net.JoinHostPort(address, port))
	})
}

// relay passes connections on to a server, and counts their bytes.
type relay struct{ fromClients, toClients atomic.Int64 }

// startRelay serves until the benchmark ends. The server's answers share a link of so many bytes a second.
func startRelay(
	c *cluster.Cluster, listener net.Listener, bytesPerSecond rate.Limit, dial func() (net.Conn, error),
) *relay {
	const burstBytes = 400_000 // waits end late, which must not slow the link
	link := rate.NewLimiter(bytesPerSecond, burstBytes)
	r, workers := &relay{}, &sync.WaitGroup{}
	c.Cleanup(func() { listener.Close(); workers.Wait() })
	pass := func(to, from net.Conn, count *atomic.Int64, link *rate.Limiter) {
		defer to.Close()
		defer context.AfterFunc(c.Context(), func() { from.Close() })()
		for piece := make([]byte, 64<<10); ; {
			n, err := from.Read(piece)
			if count.Add(int64(n)); link.WaitN(c.Context(), n) != nil {
				return
			}
			if _, failed := to.Write(piece[:n]); failed != nil || err != nil {
				return
			}
		}
	}
	workers.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := dial()
			if err != nil {
				c.Errorf("relay: %v", err)
				client.Close()
				continue
			}
			workers.Go(func() { pass(server, client, &r.fromClients, rate.NewLimiter(rate.Inf, 0)) })
			workers.Go(func() { pass(client, server, &r.toClients, link) })
		}
	})
	return r
}
