package cli

import (
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/registry/api"
)

// ExitStatus is an error that has nothing left to print: everything was said,
// or another program's exit code is passed on.
type ExitStatus int

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// ExitCode turns an error into what to exit with, by the table that
// `clusterctl help` shows.
func ExitCode(err error) int {
	var exit ExitStatus
	if errors.As(err, &exit) {
		return int(exit)
	}
	return api.ExitCode(err)
}

// Failure is an error that exits with the given code.
func Failure(exit int, format string, args ...any) error {
	return &api.Problem{Exit: exit, Message: fmt.Sprintf(format, args...)}
}

// UsageError is about the command line itself.
func UsageError(format string, args ...any) error {
	return Failure(api.ExitUsage, format, args...)
}

// DistinctErrors collects errors, each text once: instances of one template have the same
// things wrong with them.
type DistinctErrors struct {
	seen map[string]bool
	all  []error
}

func (d *DistinctErrors) Add(err error) {
	if err == nil || d.seen[err.Error()] {
		return
	}
	if d.seen == nil {
		d.seen = map[string]bool{}
	}
	d.seen[err.Error()], d.all = true, append(d.all, err)
}

func (d *DistinctErrors) Joined() error { return errors.Join(d.all...) }
