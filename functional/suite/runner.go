package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/turns"
	"github.com/clusterd/clusterd/functional/suite/listing"
	"github.com/clusterd/clusterd/functional/suite/plan"
	"github.com/clusterd/clusterd/functional/suite/report"
)

// results has the events of each call of go test, as NAME.NUMBER.MODE.json.
const results = "bin/results"

// quickTools lets the compiler and the linker collect less garbage. In the environment, the
// variables would change the tested programs, too.
const quickTools = "-toolexec=env GOGC=800 GOMEMLIMIT=1GiB"

// runner runs one step after the other, so that nothing competes with the labs. It goes on after a failure.
type runner struct {
	settings
	tests     []listing.Test
	selection plan.Selection
	testFlags []string // the user's

	calls   int // of go test
	summary string
	failed  bool
}

func command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), "MAKEFLAGS=") // the variables of our make are not for another one
	return cmd
}

func (r *runner) fail(format string, args ...any) {
	r.failed = true
	r.summary += "FAILED: " + fmt.Sprintf(format, args...) + "\n"
}

// prepare installs and builds what the jobs ask for. The jobs that lack nothing can run after its failure.
func (r *runner) prepare(jobs []plan.Job) {
	var targets, packages []string
	for _, j := range jobs {
		how := r.invocationOf(j.Mode)
		targets = listing.Set(targets, j.Targets, how.targets)
		packages = listing.Set(packages, j.DebianPackages, how.debianPackages)
	}
	if os.Geteuid() == 0 {
		r.make("deps", "MORE_PACKAGES="+strings.Join(packages, " "))
	}
	for _, target := range targets {
		fmt.Println("== make", target)
		r.make(target)
	}
}

func (r *runner) make(args ...string) {
	if err := command("make", append([]string{"--silent"}, args...)...).Run(); err != nil {
		r.fail("make %s: %v", args[0], err)
	}
}

// invocation is what a mode means for go test.
type invocation struct {
	goFlags, testFlags, env []string
	targets, debianPackages []string
	expectedSkips           string // a pattern for their reasons
	labs                    int    // how many run at once
}

func (r *runner) invocationOf(mode plan.Mode) invocation {
	// More packages run at once than there are cores, since many wait for a timeout or a lease.
	how := invocation{goFlags: []string{"-timeout=20m", fmt.Sprint("-p=", runtime.NumCPU()+2), "-parallel=6"},
		expectedSkips: "^$"}
	if mode.BootsMachines() {
		// With -p=1, nothing is compiled while labs run.
		how.goFlags = []string{"-count=1", "-p=1"}
		how.labs = r.labs
		how.expectedSkips = "^needs a second system"
		// Lab machines see this host's programs, and the tests' scripts use these without asking.
		how.debianPackages = []string{"debootstrap", "locales", "musl-tools", "openssl", "rpm", "tzdata", "wget"}
	}
	top, _ := os.Getwd() // the listing has read it
	switch mode {
	case plan.Short:
		how.goFlags = append(how.goFlags, "-short")
	case plan.Raced:
		how.goFlags = append(how.goFlags, "-race")
		how.env = []string{"CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0"}
	case plan.Caught:
		how.testFlags = []string{"-caught"}
	case plan.Seeds:
		how.goFlags = []string{"-timeout=0"} // each seed has a limit of its own
		how.testFlags = []string{"-percent=100"}
	case plan.SystemLab:
		how.targets = []string{"bin/systems/" + r.system}
		how.testFlags = []string{"-system", filepath.Join(top, how.targets[0]), "-cgroup-v2"}
		how.expectedSkips = "controller, which these machines lack$"
	case plan.RacedLab:
		how.targets = []string{"raced-programs"}
		how.labs = min(r.labs, runtime.NumCPU())
		how.env = []string{"CLUSTERD_BIN=" + filepath.Join(top, "bin/raced"), "GORACE=atexit_sleep_ms=0"}
	}
	return how
}

// run runs jobs under a name for their results.
func (r *runner) run(name string, jobs []plan.Job) {
	for _, c := range plan.Commands(jobs, r.tests) {
		how := r.invocationOf(c.Mode)
		if c.Mode.BootsMachines() {
			how.goFlags = append(how.goFlags, labTimeout(c.Jobs))
		}
		r.call(cmp.Or(strings.ReplaceAll(name, "/", "-of-"), "all"), c, how)
	}
}

// labTimeout ends a test that hangs with its stacks, well before CI would end it without any.
func labTimeout(jobs []plan.Job) string {
	minutes := 30
	for _, j := range jobs {
		minutes++
		if j.Has(listing.Heavy) {
			minutes += 90
		}
	}
	return fmt.Sprintf("-timeout=%dm", minutes)
}

// call runs go test once, and adds its outcome to the summary.
func (r *runner) call(name string, c *plan.Command, how invocation) {
	r.calls++
	name = fmt.Sprintf("%s.%d.%s", name, r.calls, c.Mode)
	events := filepath.Join(results, name+".json")
	os.Remove(events) // an earlier run must not answer for this one
	fmt.Printf("== %s: building and running %d tests\n", name, len(c.Jobs))
	format := "standard-quiet"
	if len(r.testFlags) > 0 { // they can ask for a story, a measurement or any number of faults
		format = "standard-verbose"
		how.goFlags = append(how.goFlags, "-timeout=0")
	}
	if how.labs > 0 {
		how.goFlags = append(how.goFlags, fmt.Sprint("-parallel=", how.labs))
	}
	if c.TakesTurns() {
		// All programs start at once, and the queue limits their labs. It opens when the last one is linked.
		queue, err := turns.Serve(turns.Config{Places: how.labs, Cores: runtime.NumCPU(), Programs: len(c.Packages)})
		if err != nil {
			r.fail("%s: %v", name, err)
			return
		}
		defer queue.Close()
		how.goFlags = append(how.goFlags, fmt.Sprint("-p=", max(len(c.Packages), runtime.NumCPU())))
		how.testFlags = append(how.testFlags, "-turns="+queue.Address())
	}
	cmd := command("bin/gotestsum", slices.Concat(
		[]string{"--format", format, "--hide-summary=skipped", "--jsonfile", events},
		// make lint vets everything
		[]string{"--packages", "./" + strings.Join(c.Packages, " ./"), "--", quickTools, "-vet=off"},
		how.goFlags, c.Filter(r.selection.Subtests), []string{"-args"}, how.testFlags, r.testFlags)...)
	cmd.Env = append(cmd.Env, how.env...)
	runErr := cmd.Run()

	group, err := report.ReadFile(events)
	if err != nil {
		r.fail("%s: %v", name, cmp.Or(runErr, err))
		return
	}
	for _, j := range c.Jobs {
		group.Require(j.Package, j.Name)
	}
	if !r.isStrict {
		how.expectedSkips = ""
	}
	text, passed := group.Summary(regexp.MustCompile(how.expectedSkips))
	r.summary += name + ": " + text
	if !passed {
		r.failed = true
	} else if runErr != nil {
		r.fail("%s: %v", name, runErr)
	}
}
