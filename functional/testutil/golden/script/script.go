package script

import (
	"errors"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// Exits is the command `exits CODE COMMAND [ARG...]`: the command must exit with CODE.
func Exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND [ARG...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	err = ts.Exec(args[1], args[2:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("%s exited with %d, want %d", strings.Join(args[1:], " "), got, want)
	}
}

// Message returns the command `message [-stdout] NAME [DATA...]` for the scripts of one suite: the
// lines of standard error, or of standard output, that mention all of DATA must be the
// pinned message. Lines with one of the words hostDependent count only if DATA has that word.
func Message(suite string, hostDependent ...string) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		stream := "stderr"
		if len(args) > 0 && args[0] == "-stdout" {
			stream, args = "stdout", args[1:]
		}
		if neg || len(args) == 0 {
			ts.Fatalf("usage: message [-stdout] NAME [DATA...]")
		}
		name, data, lines := args[0], args[1:], slices.Collect(strings.Lines(ts.ReadFile(stream)))
		lines = slices.DeleteFunc(lines, func(line string) bool { return !golden.Mentions(line, data) })
		for _, word := range hostDependent {
			if !slices.Contains(data, word) {
				lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, word) })
			}
		}
		ts.Check(golden.Check(suite+"/"+ts.Name(), name, strings.Join(lines, ""), data))
	}
}
