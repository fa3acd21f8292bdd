package seeds

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/engine/sim/mutants"
)

var (
	only      = flag.Uint64("seed", 0, "run only this `seed`, and print its story")
	first     = flag.Uint64("first", 1, "the first `seed` of many")
	percent   = flag.Uint64("percent", 2, "how much of its share of seeds each simulation runs")
	count     = flag.Uint64("seeds", 0, "how many seeds each simulation runs, whatever its share")
	caught    = flag.Bool("caught", false, "run only the seeds that have caught a fault or a mutant")
	budget    = flag.Duration("for", 0, "run each simulation for this `duration`, and for at least one seed")
	keepGoing = flag.Bool("keep-going", false, "list all seeds that fail, without their stories")
)

// shortDivisor is by how much -short divides a share.
const shortDivisor = 4

// Simulation is a kind of story, of which each seed tells another one.
type Simulation struct {
	Share       uint64   // how many seeds make test-all runs
	Regressions []uint64 // seeds that have found a fault

	// Live runs one cluster in simulated time. Several calls run at once.
	Live func(*testing.T, Trial) Outcome
}

// Trial is one run of a seed.
type Trial struct {
	Seed uint64
	Loud bool   // the story is wanted
	Dir  string // an empty directory in memory

	// Exceptions counts the exceptions that the rules make.
	Exceptions *exception.Counter
}

// Outcome is what happened in a trial.
type Outcome struct {
	Story string
	Wrong []string // the rules that were broken
}

// Run runs the seeds that the flags ask for, on all processors.
func (s Simulation) Run(t *testing.T) {
	used := new(exception.Counter)
	defer used.Log(t)
	if *only != 0 {
		o := s.live(t, Trial{Seed: *only, Loud: true, Exceptions: used})
		t.Logf("seed %d:\n%s", *only, o.Story)
		if len(o.Wrong) > 0 {
			t.Error(verdict(*only, o))
		}
		return
	}
	// A cluster's heap is so small that the collector would run all the time.
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	seedAt := s.schedule(t.Name())
	var next, ran atomic.Uint64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			t.Run("seeds", func(worker *testing.T) {
				for *keepGoing || !t.Failed() {
					seed, ok := seedAt(next.Add(1) - 1)
					if !ok {
						return
					}
					s.try(worker, seed, used)
					ran.Add(1)
				}
			})
		})
	}
	workers.Wait()
	t.Logf("%s ran %d seeds from %d", t.Name(), ran.Load(), *first)
}

// Each runs a simulation that reports through t. That ends at a failure, also with -keep-going.
func Each(t *testing.T, share uint64, live func(t *testing.T, seed uint64), regressions ...uint64) {
	Simulation{Share: share, Regressions: regressions, Live: func(t *testing.T, trial Trial) Outcome {
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(verdict(trial.Seed, Outcome{Wrong: []string{"see above"}}))
			}
		})
		live(t, trial.Seed)
		return Outcome{}
	}}.Run(t)
}

// schedule returns a function that gives a run's seeds by their index, and false once the run is over.
func (s Simulation) schedule(test string) func(index uint64) (seed uint64, ok bool) {
	if *budget > 0 && !*caught {
		end := time.Now().Add(*budget)
		return func(i uint64) (uint64, bool) { return *first + i, i == 0 || time.Now().Before(end) }
	}
	list := s.choose(test)
	slices.Sort(list)
	list = slices.Compact(list)
	return func(i uint64) (uint64, bool) {
		if i >= uint64(len(list)) {
			return 0, false
		}
		return list[i], true
	}
}

// choose returns the seeds of a run without a time limit. A seed may be there twice.
func (s Simulation) choose(test string) (list []uint64) {
	proven := slices.Concat(s.Regressions, mutants.Seeds(test))
	if *caught {
		return proven
	}
	share := s.Share
	if testing.Short() {
		share /= shortDivisor
	} else if *first == 1 && *count == 0 {
		list = proven
	}
	for i := range cmp.Or(*count, share**percent/100, 1) {
		list = append(list, *first+i)
	}
	return list
}

// try runs a seed. A story costs time, so only a seed that fails is run again for it.
func (s Simulation) try(t *testing.T, seed uint64, used *exception.Counter) {
	o := s.live(t, Trial{Seed: seed, Exceptions: used})
	if len(o.Wrong) == 0 {
		return
	}
	if !*keepGoing {
		t.Log(s.Tell(t, seed, true).Story)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Errorf("%s\nto run it again, in its package: go test -run '^%s$' -seed %d", verdict(seed, o), test, seed)
}

// verdict is also read by the test of mutants.
func verdict(seed uint64, o Outcome) string {
	return fmt.Sprintf("seed %d breaks a rule: %s", seed, strings.Join(o.Wrong, "\n"))
}

// Tell runs one seed, whatever the flags say, and prints no exceptions.
func (s Simulation) Tell(t *testing.T, seed uint64, loud bool) Outcome {
	return s.live(t, Trial{Seed: seed, Loud: loud, Exceptions: new(exception.Counter)})
}

// live gives a trial its directory, and runs it in simulated time.
func (s Simulation) live(t *testing.T, trial Trial) (o Outcome) {
	dir, err := os.MkdirTemp("/dev/shm", "sim")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	done := make(chan struct{})
	defer close(done)
	trial.Dir = dir
	go watchStandstill(trial.Seed, done)
	synctest.Test(t, func(t *testing.T) {
		defer nameSeedInPanic(trial.Seed)
		o = s.Live(t, trial)
	})
	return o
}

// nameSeedInPanic must be deferred. Seeds run side by side, so the output alone doesn't tell which it was.
func nameSeedInPanic(seed uint64) {
	if cause := recover(); cause != nil {
		panic(fmt.Sprintf("with -seed %d: %v", seed, cause))
	}
}

// watchStandstill panics unless a seed is done in two minutes. It adds up short waits, so that the
// time in which a busy host doesn't run this process hardly counts.
func watchStandstill(seed uint64, done <-chan struct{}) {
	const wait = 50 * time.Millisecond
	for range 2 * time.Minute / wait {
		select {
		case <-done:
			return
		case <-time.After(wait):
		}
	}
	debug.SetTraceback("all")
	panic(verdict(seed, Outcome{Wrong: []string{"all stands still, since something waits for what is not simulated; see below"}}))
}
