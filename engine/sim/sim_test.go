package sim

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

var tellsCalls = flag.Bool("calls", false, "have a seed's story tell of each call, too")

var troubles = simulation((*world).live, 4140, 200555, 204154, 205913, 209968, 212824, 215359, 215469)

func TestCluster(t *testing.T) { troubles.Run(t) }

// A person who looks for what went wrong must be able to reproduce it, with everything
// else that is printed about it.
//
//test:norace the detector changes the order of what happens at one moment
func TestOneSeedOneStory(t *testing.T) {
	tellTwice(t, troubles, 20)
}

//test:norace the detector changes the order of what happens at one moment
func TestOneSeedOneStoryOfVolumes(t *testing.T) {
	for _, live := range []func(*world){(*world).liveWithCopies, (*world).liveInGroups, (*world).liveOnBadDisks} {
		tellTwice(t, simulation(live, 0), oneIfShort(2))
	}
}

// oneIfShort is how many seeds an expensive test runs that names its own seeds.
func oneIfShort(count uint64) uint64 {
	if testing.Short() {
		return 1
	}
	return count
}

func tellTwice(t *testing.T, s seeds.Simulation, count uint64) {
	for n := range count {
		story := s.Tell(t, n+1, true).Story
		again := s.Tell(t, n+1, true).Story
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

// simulation gives each seed a world, in which live tells the story.
func simulation(live func(*world), share uint64, regressions ...uint64) seeds.Simulation {
	return seeds.Simulation{Share: share, Regressions: regressions, Live: func(_ *testing.T, trial seeds.Trial) seeds.Outcome {
		w := &world{
			Counter: trial.Exceptions,
			seed:    trial.Seed, loud: trial.Loud, began: time.Now(), news: make(chan struct{}, 1), root: trial.Dir,
			latest: map[string]registry.Record{}, rumours: map[rumour]engine.Liveness{}, unheard: map[rumour]time.Time{}, parted: map[rumour]time.Time{}, book: newBook(),
		}
		w.begin(mem.New(mem.Options{}), 0)
		live(w)
		for _, m := range w.machines {
			m.powerOff()
		}
		w.unfollow()
		return seeds.Outcome{Story: strings.ReplaceAll(w.story.String(), w.root, ""), Wrong: w.wrong}
	}}
}

// found makes a cluster of three machines, two of them with an engine.
func (w *world) found() {
	w.write(func() {}, func() []registry.Op {
		return []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "c1", Epoch: 1})}}
	})
	count := 3
	if w.isPair {
		count = 2
	}
	for i := range count {
		name := fmt.Sprint("m", i+1)
		m := &machine{world: w, id: registry.MachineID(name), name: name, control: i < count-1}
		m.pace = 0.9 + 0.2*w.dice("pace"+name).Float64()
		if w.lans != nil { // the search for a slice starts at a hash of the id
			m.id += registry.MachineID(fmt.Sprint("-", w.dice("id"+name).IntN(1000)))
		}
		if w.hasTwoReleases {
			m.release = pick(w.dice("release"+name), version.Previous, version.Current, version.Current)
		}
		w.machines = append(w.machines, m)
		w.after(w.dice(name).upTo(time.Second), m.boot)
	}
	if w.ledgers != nil {
		w.addPools()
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
	if w.dice("races").sometimes(16) {
		w.racesEnd = time.Now().Add(2 * time.Minute)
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
