package networks

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// populate makes networks with machines of their own, and returns the one member of each machine.
func (c *cluster) populate(networks, machinesEach int) (members []member) {
	for i := range networks {
		n := unit.Network(fmt.Sprintf("app%d.network", i))
		text := fmt.Sprintf("[Container]\nImage=web\nNetworkAlias=web\nNetwork=%s\n", n)
		c.write(put(registry.NetworkKey(n), &registry.Network{Epoch: 1, Blocks: []string{"10.0.0.0/8"}}),
			put(registry.ServiceAddressKey(n, "web"), &registry.ServiceAddress{Address: "10.255.0.2"}))
		for j := range machinesEach {
			slice := netip.AddrFrom4([4]byte{10, byte(len(members) >> 8), byte(len(members)), 0})
			on := unitInstance{registry.MachineID(fmt.Sprintf("%032x", len(members))), unit.Name(fmt.Sprintf("app%d@%d.service", i, j))}
			m := member{on, n, text, slice.Next().Next().String()}
			c.write(slices.Concat(machine(m.machine, n, slice.String()+"/24"), m.running())...)
			members = append(members, m)
		}
	}
	return members
}

// BenchmarkChange measures from the commit of an instance's health until each machine of its
// network has taken the view. The machines are hollow: they have records, and a follower without
// a connection. MB/change is what connections would carry.
//
//test:benchtime 200x
func BenchmarkChange(b *testing.B) {
	for _, size := range []struct{ networks, machinesEach int }{{2000, 5}, {1, 1000}} {
		b.Run(fmt.Sprintf("machines=%d/networks=%d", size.networks*size.machinesEach, size.networks), func(b *testing.B) {
			c := newCluster(b)
			members := c.populate(size.networks, size.machinesEach)
			wakes := make(chan int, len(members))
			for _, m := range members {
				f := c.join(m.machine, m.network)
				c.running.Go(func() { c.countWakes(f, wakes) })
			}
			await := func(views int) (woken, bytes int) {
				for ; views > 0; woken++ {
					if n := <-wakes; n > 0 {
						views, bytes = views-1, bytes+n
					}
				}
				return woken, bytes
			}
			await(len(members))
			var took []time.Duration
			woken, bytes, ill := 0, 0, make([]bool, len(members))
			for i := 0; b.Loop(); i = (i + 4999) % len(members) {
				backoff.Sleep(b.Context(), 2*feed.RoundPause) // changes that come sooner are coalesced
				change := members[i].reported(unhealthy)
				if ill[i] = !ill[i]; !ill[i] {
					change = members[i].reported(nil)
				}
				began := time.Now()
				c.write(change)
				w, n := await(size.machinesEach)
				took, woken, bytes = append(took, time.Since(began)), woken+w, bytes+n
			}
			slices.Sort(took)
			b.ReportMetric(0, "ns/op") // it includes the pause
			b.ReportMetric(float64(woken+len(wakes))/float64(b.N), "woken/change")
			b.ReportMetric(took[len(took)/2].Seconds()*1000, "ms/change")
			b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms/change")
			b.ReportMetric(float64(bytes)/float64(b.N)/1e6, "MB/change")
		})
	}
}

// countWakes reports how many bytes a follower gets each time it is woken.
func (c *cluster) countWakes(f *follower, wakes chan<- int) {
	for {
		select {
		case <-c.Context().Done():
			return
		case <-f.wake:
		}
		pieces, _ := c.news(f) // an error comes only when the benchmark ends
		bytes := 0
		for _, piece := range pieces {
			bytes += len(piece)
		}
		select {
		case <-c.Context().Done():
		case wakes <- bytes:
		}
	}
}
