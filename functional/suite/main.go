// Suite runs the tests for the Makefile, from the top of the source:
//
//	suite test|test-all|soak|bench [FLAG…]   that target; the flags go to the tests
//	suite list                               the jobs that test-all would run, with their needs
//	suite times                              renew the times of the shards from bin/results
//
// The Makefile's variables, such as TESTS and SHARD, arrive in the environment. Package listing
// finds the tests, package plan chooses among them, and package report judges their events. The
// exit code is 1 after a failure, and 2 if nothing could run.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/clusterd/clusterd/functional/suite/listing"
	"github.com/clusterd/clusterd/functional/suite/plan"
)

func main() {
	r := &runner{}
	err := r.carryOut(os.Args[1:])
	fmt.Print("\n", r.summary)
	if err != nil {
		fmt.Fprintln(os.Stderr, "make:", err)
		os.Exit(2)
	}
	if r.failed {
		os.Exit(1)
	}
}

func (r *runner) carryOut(args []string) (err error) {
	verbs := map[string]func() error{
		"test": r.test, "test-all": r.testAll, "soak": r.soak, "bench": r.bench, "list": r.list, "times": r.renewTimes,
	}
	if len(args) == 0 || verbs[args[0]] == nil {
		return errors.New("usage: suite test|test-all|soak|bench|list|times [FLAG…]")
	}
	r.testFlags = args[1:]
	r.settings, err = takeSettings(args[0])
	if err != nil {
		return err
	}
	r.tests, err = listing.Read(os.DirFS("."))
	if err != nil {
		return err
	}
	r.selection, err = plan.Select(r.tests, r.pattern)
	if err != nil {
		return err
	}
	return verbs[args[0]]()
}

func (r *runner) test() error {
	jobs := r.selection.Of(plan.Main(r.tests))
	if len(jobs) == 0 {
		return fmt.Errorf("TESTS=%q matches no short test and no main path; make test-all has the others", r.pattern)
	}
	r.summary = "left to make test-all: slow unit tests, the race detector, most seeds, the other lab tests\n"
	r.run("test", jobs)
	return nil
}

func (r *runner) testAll() error {
	jobs, err := r.chosenJobs()
	if err != nil {
		return err
	}
	r.prepare(jobs)
	r.run(r.shard, jobs)
	return nil
}

func (r *runner) list() error {
	jobs, err := r.chosenJobs()
	for _, j := range jobs {
		fmt.Println(j.Mode, j.Package, j.Name, slices.Concat(j.Targets, j.DebianPackages))
	}
	return err
}

func (r *runner) chosenJobs() ([]plan.Job, error) {
	jobs, err := r.jobsOfShard()
	if err != nil {
		return nil, err
	}
	if r.mode != "" {
		jobs = plan.InMode(jobs, r.mode)
	}
	jobs = r.selection.Of(jobs)
	if len(jobs) == 0 {
		return nil, fmt.Errorf("no test has TESTS=%q, SHARD=%q and MODE=%q; to see all: go run ./functional/suite list", r.pattern, r.shard, r.mode)
	}
	return jobs, nil
}

func (r *runner) jobsOfShard() ([]plan.Job, error) {
	switch r.shard {
	case "":
		return plan.All(r.tests), nil
	case "promises":
		return plan.Promises(r.tests), nil
	}
	k, n, err := plan.ParseShard(r.shard)
	if err != nil {
		return nil, err
	}
	times, err := readTimes()
	if err != nil {
		return nil, err
	}
	shard := plan.Shards(plan.All(r.tests), n, times)[k-1]
	fmt.Printf("== shard %s has %d tests, for about %.0f minutes after its builds\n", r.shard, len(shard.Jobs), shard.Seconds/60)
	return shard.Jobs, nil
}
