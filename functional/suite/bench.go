package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/clusterd/clusterd/functional/suite/listing"
	"github.com/clusterd/clusterd/functional/suite/plan"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// causeLines is how much of a failed or skipped benchmark's output the summary repeats.
const causeLines = 8

// bench runs each benchmark in a process of its own, and repeats the lines of all goals at the end.
func (r *runner) bench() error {
	jobs, rows, err := plan.Benchmarks(r.tests, r.rows)
	if err != nil {
		return err
	}
	r.prepare(jobs)
	for _, j := range jobs {
		fmt.Println("==", j.Package, j.Name)
		cmd := command(cmp.Or(os.Getenv("GO"), "go"), "test", "-vet=off", "-v", "-timeout=0", "-run=^$",
			"-bench=^"+j.Name+"$",
			"-benchtime="+cmp.Or(j.Marks[listing.Benchtime], "1s"), "./"+j.Package, "-args")
		if j.TakesRows() {
			cmd.Args = append(cmd.Args, "-bench-rows="+strings.Join(rows, ","))
		}
		cmd.Args = append(cmd.Args, r.testFlags...)
		var output strings.Builder
		cmd.Stdout = io.MultiWriter(os.Stdout, &output)
		if err := cmd.Run(); err != nil || strings.Contains(output.String(), "--- SKIP") {
			lines := strings.Split(strings.TrimSpace(output.String()), "\n")
			last := lines[max(len(lines)-causeLines, 0):]
			r.fail("%s %s:\n  %s", j.Package, j.Name, strings.Join(last, "\n  "))
		}
		for _, line := range goal.Lines(output.String()) {
			r.summary += line + "\n"
		}
	}
	return nil
}
