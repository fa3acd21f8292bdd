package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/mem"
	"github.com/clusterd/clusterd/unit"
)

var (
	seed  = flag.Uint64("seed", 0, "the one `seed` to run, with its story")
	calls = flag.Bool("calls", false, "have its story tell of each call, too")
	first = flag.Uint64("first", 1, "the first `seed` of many")
	seeds = flag.Uint64("seeds", 60, "how many seeds to run")
)

// tale is a kind of story, of which each seed tells another one.
type tale struct {
	test string // that tells it
	live func(*world)
}

var troubles = tale{"TestCluster", (*world).live}

func TestCluster(t *testing.T) { troubles.try(t, *seeds) }

// try runs many seeds, or one. The story of the first that breaks a rule is printed whole.
func (tale tale) try(t *testing.T, seeds uint64) {
	if *seed != 0 {
		story, wrong := tale.tell(t, *seed, true)
		t.Logf("seed %d:\n%s", *seed, story)
		if len(wrong) > 0 {
			t.Errorf("seed %d breaks a rule: %s", *seed, strings.Join(wrong, "\n"))
		}
		return
	}
	began := time.Now()
	var next atomic.Uint64
	t.Run("seeds", func(t *testing.T) {
		for i := range runtime.GOMAXPROCS(0) {
			t.Run(fmt.Sprint(i+1), func(t *testing.T) {
				t.Parallel()
				for n := next.Add(1); n <= seeds; n = next.Add(1) {
					if _, wrong := tale.tell(t, *first+n-1, false); len(wrong) > 0 {
						next.Store(seeds)
						tale.fail(t, *first+n-1)
					}
				}
			})
		}
	})
	t.Logf("%.0f seeds a second", float64(seeds)/time.Since(began).Seconds())
}

// fail tells the story of a seed that breaks a rule, and how to run it again.
func (tale tale) fail(t *testing.T, seed uint64) {
	t.Helper()
	story, wrong := tale.tell(t, seed, true)
	t.Fatalf("%s\nseed %d breaks a rule: %s\nto run it again: go test ./engine/sim -run %s -v -seed %d", story, seed, strings.Join(wrong, "\n"), tale.test, seed)
}

// A person who looks for what went wrong must be able to reproduce it, with everything
// else that is printed about it.
//
//test:norace the detector changes the order of what happens at one moment
func TestOneSeedOneStory(t *testing.T) {
	for n := range uint64(20) {
		story, _ := troubles.tell(t, n+1, true)
		again, _ := troubles.tell(t, n+1, true)
		if again == story {
			continue
		}
		a, b := strings.Split(story, "\n"), strings.Split(again, "\n")
		i := 0
		for i < min(len(a), len(b))-1 && a[i] == b[i] {
			i++
		}
		t.Fatalf("seed %d has two stories, which differ in line %d:\n%s\n%s\nbefore that: %s", n+1, i+1, a[i], b[i], strings.Join(a[max(0, i-8):i], "\n"))
	}
}

// standstill is the time limit for a seed, which normally needs a hundredth of a second.
const standstill = time.Minute

// tell runs a seed's cluster, and returns its story and what went wrong.
func (tale tale) tell(t *testing.T, seed uint64, loud bool) (story string, wrong []string) {
	root, err := os.MkdirTemp("/dev/shm", "sim")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	defer time.AfterFunc(standstill, func() {
		panic(fmt.Sprintf("seed %d breaks a rule: all stands still, since something waits for what is not simulated; see below", seed))
	}).Stop()
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			seed: seed, loud: loud, began: time.Now(), news: make(chan struct{}, 1), root: root,
			latest: map[string]registry.Record{}, rumours: map[rumour]engine.Liveness{}, unheard: map[rumour]time.Time{}, parted: map[rumour]time.Time{}, book: newBook(),
		}
		w.begin(mem.New(mem.Options{}), 0)
		tale.live(w)
		for _, m := range w.machines {
			m.powerOff()
		}
		w.unfollow()
		story, wrong = w.story.String(), w.wrong
	})
	return story, wrong
}

// found makes a cluster of three machines, two of them with an engine.
func (w *world) found() {
	w.write(func() {}, func() []registry.Op {
		return []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "c1", Epoch: 1})}}
	})
	for i := range 3 {
		name := fmt.Sprint("m", i+1)
		m := &machine{world: w, id: registry.MachineID(name), name: name, control: i < 2, pace: 0.9 + 0.2*w.dice("pace"+name).Float64()}
		if w.lans != nil { // the search for a slice starts at a hash of the id
			m.id += registry.MachineID(fmt.Sprint("-", w.dice("id"+name).IntN(1000)))
		}
		w.machines = append(w.machines, m)
		w.after(w.dice(name).upTo(time.Second), m.boot)
	}
	w.run(5 * time.Second)
}

func (w *world) live() {
	w.found()
	r := w.dice("operator")
	for i := range 2 + r.IntN(4) {
		u := unit.Name(fmt.Sprintf("%s%d.service", pick(r, "web", "web", "job", "one"), i+1))
		w.after(r.upTo(time.Minute), func() {
			w.names = append(w.names, u)
			w.submit(u)
		})
	}
	for range r.IntN(8) {
		w.after(r.upTo(2*time.Minute), func() { w.command(w.dice("command")) })
	}
	if r := w.dice("restore"); r.sometimes(8) {
		w.after(r.upTo(time.Minute), func() { w.backUp(r.upTo(time.Minute)) })
	}
	w.suffer(2 * time.Minute)
	if w.restores > 0 {
		w.run(time.Minute)
		w.adopt()
	}
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
	}
}
