package main

import (
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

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

const m1, m2 = apitest.M1, apitest.M2
