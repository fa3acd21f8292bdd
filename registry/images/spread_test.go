package images

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/goal"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	imageBytes = 500 << 20
	// In bytes a second. The image registry's rate is shared by all machines.
	registryRate, linkRate = 20e6, 1e9 / 8
	// hopOverhead is what a pull from a neighbour takes besides its bytes: the slowest of nine
	// pulls of a 1 kB image between lab machines, rounded up.
	hopOverhead = 350 * time.Millisecond
	tick        = 10 * time.Millisecond
	slowdownMax = 5
)

// peer is a simulated machine, or the image registry.
type peer struct {
	rate   float64
	source *peer
	has    bool
	takers int
	taking bool
	setup  time.Duration // what is left of hopOverhead
	got    float64
}

// simulate returns when the last of some machines has an image that all need at once, and how
// often the image registry sent it. It has the rules of agent/imagecache/peers, without failures: a machine
// waits until its first source has the whole image and a free slot, and takers share a giver's link.
func simulate(t testing.TB, count int, sources func(Spread, registry.MachineID) []registry.MachineID) (took time.Duration, sent int) {
	var spread Spread
	origin, byID, all := &peer{rate: registryRate, has: true}, map[registry.MachineID]*peer{}, []*peer{}
	for i := range count {
		id := registry.MachineID(fmt.Sprint("m", i))
		byID[id] = &peer{rate: linkRate, source: origin}
		spread.Coming, all = append(spread.Coming, id), append(all, byID[id])
	}
	for id, m := range byID {
		if first := sources(spread, id); len(first) > 0 {
			m.source, m.setup = byID[first[0]], hopOverhead
		} else {
			sent++
		}
	}
	for left := count; left > 0; took += tick {
		var taking []*peer
		for _, m := range all {
			if !m.has && !m.taking && m.source.has && (m.source == origin || m.source.takers < api.ImageTakersMax) {
				m.taking = true
				m.source.takers++
			}
			if m.taking {
				taking = append(taking, m)
			}
		}
		if len(taking) == 0 {
			t.Fatalf("after %v, %d machines wait for each other", took, left)
		}
		for _, m := range taking {
			if m.setup -= tick; m.setup < 0 {
				m.got += m.source.rate / float64(m.source.takers) * tick.Seconds()
			}
		}
		for _, m := range taking {
			if m.got >= imageBytes {
				m.has, m.taking = true, false
				m.source.takers--
				left--
			}
		}
	}
	return took, sent
}

func TestSpreadToManyMachines(t *testing.T) {
	// under returns sources by which the machine at each place takes from the one at parent(place).
	under := func(parent func(int) int) func(Spread, registry.MachineID) []registry.MachineID {
		return func(s Spread, m registry.MachineID) []registry.MachineID {
			if at := slices.Index(s.Coming, m); at > 0 {
				return []registry.MachineID{s.Coming[parent(at)]}
			}
			return nil
		}
	}
	one, _ := simulate(t, 1, Spread.Sources)
	for _, row := range []struct {
		name     string
		machines int
		sources  func(Spread, registry.MachineID) []registry.MachineID
		want     string
	}{
		{"the real sources", 1000, Spread.Sources, "in time, sent 1 times"},
		// The others show that the simulation can tell.
		{"all ask the image registry", 10, func(Spread, registry.MachineID) []registry.MachineID { return nil }, "too slow, sent 10 times"},
		{"all ask the first machine", 50, under(func(int) int { return 0 }), "too slow, sent 1 times"},
		{"each asks the machine before it", 50, under(func(at int) int { return at - 1 }), "too slow, sent 1 times"},
	} {
		took, sent := simulate(t, row.machines, row.sources)
		verdict := "in time"
		if took > slowdownMax*one {
			verdict = "too slow"
		}
		if got := fmt.Sprintf("%s, sent %d times", verdict, sent); got != row.want {
			t.Errorf("%s: %d machines take %v, and one takes %v: %s; want %s", row.name, row.machines, took, one, got, row.want)
		}
	}
}

// BenchmarkSpread reports simulated time.
//
//test:benchtime 1x
func BenchmarkSpread(b *testing.B) {
	one, _ := simulate(b, 1, Spread.Sources)
	all, _ := simulate(b, 1000, Spread.Sources)
	b.ReportMetric(one.Seconds(), "s/one-machine")
	b.ReportMetric(all.Seconds(), "s/1000-machines")
	b.ReportMetric(float64(all)/float64(one), "x-one-machine")
	goal.AtMost(b, "1,000 machines, ratio to one", float64(all)/float64(one), slowdownMax)
	b.ReportMetric(0, "ns/op")
}
