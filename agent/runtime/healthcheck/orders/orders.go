// Package orders has the files by which clusterd and nsrun-health.service speak about HealthCheck=.
//
// clusterd writes an [Order] for each running unit with that key, and the service writes a [Result] when the
// unit's health changes. Each has the unit's name, in a directory that the other side watches. So the checks
// and their restarts go on while clusterd is stopped.
package orders

import (
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Dir holds the orders and results of a machine.
type Dir string

// SystemDir is in the runtime directory of clusterd, which outlasts its restarts.
const SystemDir Dir = "/run/clusterd/checks"

// Orders and Results are the two directories.
func (d Dir) Orders() string  { return filepath.Join(string(d), "orders") }
func (d Dir) Results() string { return filepath.Join(string(d), "results") }

// Order asks for the checks of a unit.
type Order struct {
	Probe health.Probe
	PID   int // the main process, when the order was written
	// IsContainer says that nsrun runs the unit for root. A command then runs only in that container.
	IsContainer bool
}

func (o *Order) format(words *[]string) func(*kvfile.Codec) {
	return func(c *kvfile.Codec) {
		kvfile.List(c, "probe", words)
		kvfile.Int(c, "pid", &o.PID)
		kvfile.Flag(c, "container", &o.IsContainer)
	}
}

// Result is the health of one run.
type Result struct {
	PID    int // its main process
	Status health.Status
	Why    string // unless it is healthy
}

func (r *Result) format(c *kvfile.Codec) {
	kvfile.Int(c, "pid", &r.PID)
	kvfile.Text(c, "status", &r.Status)
	kvfile.Text(c, "why", &r.Why)
}

// Order reads a unit's order.
func (d Dir) Order(unit string) (o Order, err error) {
	var words []string
	if err := read(filepath.Join(d.Orders(), unit), o.format(&words)); err != nil {
		return o, err
	}
	o.Probe, err = health.ParseProbe(words)
	return o, err
}

// SetOrder writes it.
func (d Dir) SetOrder(unit string, o Order) error {
	return write(d.Orders(), unit, o.format(new(o.Probe.Words())))
}

// Result reads a unit's result.
func (d Dir) Result(unit string) (r Result, err error) {
	err = read(filepath.Join(d.Results(), unit), r.format)
	return r, err
}

// SetResult writes it.
func (d Dir) SetResult(unit string, r Result) error { return write(d.Results(), unit, r.format) }

// Remove ends a unit's checks.
func (d Dir) Remove(unit string) error {
	if err := os.RemoveAll(filepath.Join(d.Orders(), unit)); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(d.Results(), unit))
}

func read(file string, format func(*kvfile.Codec)) error {
	data, err := kvfile.ReadFile(file)
	if err != nil {
		return err
	}
	return kvfile.Decode(data, format)
}

func write(dir, unit string, format func(*kvfile.Codec)) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, unit), kvfile.Encode(format), 0o600)
}
