package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/clusterd/clusterd/functional/suite/plan"
)

func (r *runner) soak() error {
	searches := plan.Soak(r.selection.Of(plan.All(r.tests)), time.Duration(r.minutes)*time.Minute)
	if len(searches) == 0 {
		return fmt.Errorf("TESTS=%q matches no simulation, campaign or fuzz target; make test-all has the other tests", r.pattern)
	}
	r.summary = fmt.Sprintf("the same seeds again: make soak SEED=%d MINUTES=%d TESTS='%s'\n", r.seed, r.minutes, r.pattern)
	fmt.Print(r.summary)
	for _, s := range searches {
		fmt.Printf("== %s, for %v\n", s.Name, s.Time.Round(time.Second))
		r.prepare(s.Jobs)
		if s.Jobs[0].IsFuzz() {
			r.fuzz(s)
		} else {
			r.search(s)
		}
	}
	return nil
}

// search runs simulations or campaigns, each until its part of the time is over.
func (r *runner) search(s plan.Search) {
	for _, c := range plan.Commands(s.Jobs, r.tests) {
		how := r.invocationOf(c.Mode)
		turns := len(s.Jobs)
		if c.Mode.BootsMachines() {
			turns = (turns + r.labs - 1) / r.labs
		}
		each := s.Time / time.Duration(turns)
		how.goFlags = append(how.goFlags, "-count=1", "-p=1", fmt.Sprint("-timeout=", s.Time+time.Hour))
		how.testFlags = []string{fmt.Sprint("-for=", each), fmt.Sprint("-seed=", r.seed)}
		if c.Mode == plan.Seeds {
			how.testFlags = []string{fmt.Sprint("-for=", each), fmt.Sprint("-first=", r.seed), "-keep-going"}
		}
		r.call(soakPrefix+s.Name, c, how)
	}
}

// soakPrefix tells the results of make soak from those whose times count for the shards.
const soakPrefix = "soak-"

// fuzz takes the targets in the order of the seed. Each needs a build of its own, so a short soak
// reaches only some of them.
func (r *runner) fuzz(s plan.Search) {
	const shortest = 5 * time.Second
	end := time.Now().Add(s.Time)
	for done, i := range rand.New(rand.NewPCG(uint64(r.seed), 0)).Perm(len(s.Jobs)) {
		left := len(s.Jobs) - done
		if time.Now().After(end) {
			r.summary += fmt.Sprintf("no time was left for %d of %d fuzz targets\n", left, len(s.Jobs))
			return
		}
		target := plan.Job{Test: s.Jobs[i].Test, Mode: plan.Plain}
		each := max(time.Until(end)/time.Duration(left), shortest)
		how := r.invocationOf(target.Mode)
		how.goFlags = []string{"-fuzz=^" + target.Name + "$", fmt.Sprint("-fuzztime=", each)}
		r.call(soakPrefix+target.Name, plan.Commands([]plan.Job{target}, r.tests)[0], how)
	}
}
