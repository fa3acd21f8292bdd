package main

import (
	"slices"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/cmd/clusterctl/remote"
	"github.com/clusterd/clusterd/registry/api/apitest"
	"github.com/clusterd/clusterd/unit"
)

// runInstances is: run TEMPLATE NUMBER places that many instances on m1, and reports them active.
func runInstances(ts *testscript.TestScript, _ bool, args []string) {
	template, err := unit.ParseName(args[0])
	ts.Check(err)
	count, err := strconv.Atoi(args[1])
	ts.Check(err)
	for n := range count {
		name := string(template.InstanceOf(strconv.Itoa(n + 1)))
		assign(ts, false, []string{name, "launched"})
		report(ts, false, []string{name, "launched", "active", "running"})
	}
}

func TestSplitAtEmptyLines(t *testing.T) {
	for text, want := range map[string][]string{
		"A=1\nB=2\n":   {"A=1\nB=2\n"},
		"A=1\n\nA=2\n": {"A=1\n", "A=2\n"},
		"\n\nA=3\n\n":  {"", "", "A=3\n", ""}, // units that don't have the property
	} {
		if got := remote.SplitAtEmptyLines(text); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

const m1, m2 = apitest.M1, apitest.M2
