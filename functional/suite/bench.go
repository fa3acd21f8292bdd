package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/clusterd/clusterd/functional/goal"
	"github.com/clusterd/clusterd/functional/suite/listing"
	"github.com/clusterd/clusterd/functional/suite/plan"
)

// bench runs each benchmark in a process of its own, and repeats the lines of all goals at the end.
func (r *runner) bench() error {
	jobs, rows, err := plan.Benchmarks(r.tests, r.rows)
	if err != nil {
		return err
	}
	r.prepare(jobs)
	for _, j := range jobs {
		fmt.Println("==", j.Package, j.Name)
		cmd := command(cmp.Or(os.Getenv("GO"), "go"), "test", "-vet=off", "-v", "-timeout=0", "-run=^$", "-bench=^"+j.Name+"$",
			"-benchtime="+cmp.Or(j.Marks[listing.Benchtime], "1s"), "./"+j.Package, "-args")
		if j.TakesRows() {
			cmd.Args = append(cmd.Args, "-bench-rows="+strings.Join(rows, ","))
		}
		cmd.Args = append(cmd.Args, r.testFlags...)
		var output strings.Builder
		cmd.Stdout = io.MultiWriter(os.Stdout, &output)
		if err := cmd.Run(); err != nil {
			r.fail("%s %s: %v", j.Package, j.Name, err)
		}
		for _, line := range goal.Lines(output.String()) {
			r.summary += line + "\n"
		}
	}
	return nil
}
