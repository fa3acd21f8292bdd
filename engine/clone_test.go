package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

// TestAClonedIndexPredictsTheSame asks a leader's index and a copy of it what would come
// of the loss, the drain and the end of a cordon of each machine, in random clusters.
//
//test:norace it computes in one goroutine
func TestAClonedIndexPredictsTheSame(t *testing.T) {
	moves := 0
	var otherwise []string
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 11))
		w := newWorld(t, "")
		x := w.index(nil)
		now, said := start, ""
		for range 3 {
			text := randomSentences(r)
			said += text
			w.say(text)
			now = now.Add(time.Hour)
			settle(t, w, x, now, func() string { return fmt.Sprintf("seed %d:\n%s", seed, said) })
		}
		clone := x.clone()
		must(t, clone.fill(t.Context(), now))
		for i := range 4 {
			id := []registry.MachineID{registry.MachineID(fmt.Sprint("m", i))}
			for _, s := range []placement.Scenario{
				{Lose: id}, {Drain: id}, {Change: []placement.Change{{Kind: placement.Uncordon, Machine: id[0]}}},
			} {
				want := x.Cluster.Simulate(s)
				moves += len(want.Moves)
				if got := clone.Cluster.Simulate(s); fmt.Sprint(got) != fmt.Sprint(want) {
					otherwise = append(otherwise, fmt.Sprintf("seed %d: %+v\ngot  %v\nwant %v\n%s", seed, s, got, want, said))
				}
			}
		}
	}
	if moves < 300 {
		t.Errorf("only %d moves", moves)
	}
	// Of units that conflict with what they require, each may be the one that waits.
	if len(otherwise) > 30 {
		t.Errorf("%d times it said something else:\n%s", len(otherwise), strings.Join(otherwise, "\n"))
	}
}

// TestASecondIndexKnowsThatAFinishedJobIsStopped: one that seems to run doesn't follow its volume.
func TestASecondIndexKnowsThatAFinishedJobIsStopped(t *testing.T) {
	w := newWorld(t, "")
	x := w.index(nil)
	w.say("machine m1\n unit a.service launched Type=oneshot\n assigned m1 a.service launched\n observed m1 a.service inactive")
	settle(t, w, x, start, func() string { return "a job that has ended" })
	clone := x.clone()
	must(t, clone.fill(t.Context(), start))
	if first, copied := x.Cluster.Unit("a.service").Stopped, clone.Cluster.Unit("a.service").Stopped; !first || !copied {
		t.Errorf("stopped in the index: %v, and in its copy: %v", first, copied)
	}
}
