package seeds

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/engine/sim/mutants"
)

// TestFlags runs itself as a simulation in which every tenth seed fails.
func TestFlags(t *testing.T) {
	if os.Getenv("SEEDS_CHILD") != "" {
		Simulation{Share: 200, Regressions: []uint64{2, 971}, Live: func(t *testing.T, trial Trial) (o Outcome) {
			t.Logf("<%d>", trial.Seed)
			trial.Exceptions.Excuses(exception.FrozenCopy, trial.Seed > 1000)
			if trial.Loud {
				o.Story = "<story>"
			}
			if trial.Seed%10 == 0 {
				o.Wrong = []string{"<wrong>"}
			}
			return o
		}}.Run(t)
		return
	}
	for flags, want := range map[string]string{
		"":                              "<1><2><3><4><971>PASS",
		"-percent 0":                    "<1><2><971>PASS",
		"-test.short":                   "<1>PASS",
		"-seeds 1":                      "<1>PASS",
		"-caught":                       "<2><971>PASS",
		"-caught -test.short":           "<2><971>PASS",
		"-for 1ns":                      "<1>PASS",
		"-for 1h -first 5":              "<5><6><7><8><9><10><10><story><wrong>FAIL",
		"-first 5 -percent 1":           "<5><6>PASS",
		"-first 9 -seeds 3":             "<9><10><10><story><wrong>FAIL",
		"-first 9 -seeds 3 -keep-going": "<9><10><wrong><11>FAIL",
		"-first 1001 -seeds 2":          "<1001><1002>frozen-copy: used 2 timesPASS",
		"-seed 7":                       "<7><story>PASS",
		"-seed 20":                      "<20><story><wrong>FAIL",
	} {
		child := exec.Command(os.Args[0], strings.Fields("-test.v -test.cpu 1 -test.run ^TestFlags$ "+flags)...)
		child.Env = append(os.Environ(), "SEEDS_CHILD=1")
		out, err := child.CombinedOutput()
		if got := strings.Join(regexp.MustCompile(`(?m)<\w+>|\S+ used [1-9]\d* times|^PASS|^FAIL`).FindAllString(string(out), -1), ""); got != want {
			t.Errorf("%q gives %s, want %s: %v\n%s", flags, got, want, err, out)
		}
	}
}

func TestCaughtSeedsIncludeThoseOfMutants(t *testing.T) {
	defer func(was bool) { *caught = was }(*caught)
	*caught = true
	want := mutants.Seeds("TestCluster")
	if got := (Simulation{Share: 100}).choose("TestCluster"); len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("TestCluster runs %v, want %v", got, want)
	}
	if got := (Simulation{Share: 100}).choose("TestWithoutMutants"); len(got) > 0 {
		t.Errorf("a simulation that has caught nothing runs %v", got)
	}
}

func TestPanicNamesItsSeed(t *testing.T) {
	if os.Getenv("SEEDS_CHILD") != "" {
		Simulation{Live: func(_ *testing.T, trial Trial) Outcome {
			_ = os.Remove(trial.Dir) // the panic skips the clean-up
			panic("broken")
		}}.Run(t)
	}
	child := exec.Command(os.Args[0], "-test.run=^TestPanicNamesItsSeed$", "-first=7")
	child.Env = append(os.Environ(), "SEEDS_CHILD=1")
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "with -seed 7: broken") {
		t.Errorf("%v: %s", err, out)
	}
}
