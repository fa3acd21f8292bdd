package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/functional/suite/plan"
)

// settings are the variables of the Makefile that choose tests.
type settings struct {
	pattern, shard, rows string
	mode                 plan.Mode // zero: each test's own modes
	system               string    // the release of Debian for plan.SystemLab
	labs, minutes, seed  int
	isStrict             bool // an unexpected skip is a failure
}

// takeSettings removes the variables from the environment, since some tests run make themselves.
func takeSettings(verb string) (settings, error) {
	var errs []error
	text := func(name string, verbs ...string) string {
		value := os.Getenv(name)
		os.Unsetenv(name)
		if value != "" && !slices.Contains(verbs, verb) {
			fmt.Fprintf(os.Stderr, "make: %s= has no effect on make %s, only on make %s\n", name, verb, verbs[0])
			return ""
		}
		return value
	}
	number := func(name string, usual int, verbs ...string) int {
		value := cmp.Or(text(name, verbs...), strconv.Itoa(usual))
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			errs = append(errs, fmt.Errorf("%s=%q is not a positive whole number; write it as %[1]s=3", name, value))
		}
		return n
	}
	const firstNewSeed = 10_000_000 // above all fixed seeds
	s := settings{
		pattern:  text("TESTS", "test-all", "list", "test", "soak"),
		shard:    text("SHARD", "test-all", "list"),
		mode:     plan.Mode(text("MODE", "test-all", "list")),
		system:   cmp.Or(text("SYSTEM", "test-all", "list"), "stable"),
		rows:     text("ROWS", "bench"),
		labs:     number("LABS", defaultLabs(verb, runtime.NumCPU()), verb),
		minutes:  number("MINUTES", 15, "soak"),
		seed:     number("SEED", firstNewSeed+rand.IntN(1<<30), "soak"),
		isStrict: text("STRICT", verb) != "" || verb != "test",
	}
	if s.mode != "" && !slices.Contains(plan.Modes, s.mode) {
		errs = append(errs, fmt.Errorf("MODE=%q is unknown; name one of %v", s.mode, plan.Modes))
	}
	return s, errors.Join(errs...)
}

// defaultLabs returns how many labs run at once. Most tests mainly wait (see package turns),
// but a campaign keeps its machines busy: three on two cores made a drain outlast the ingress's timeout.
func defaultLabs(verb string, cores int) int {
	if verb == "soak" {
		return max(cores/2, 1)
	}
	return min(cores+1, 12)
}
