package units

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestFleetctl makes fleet's own client do everything that it did with a fleet.
func TestFleetctl(t *testing.T) {
	c := cluster.Borrow(t)
	program := needs.Built(t, "bin/fleetctl", "bin/fleetctl")
	dir := filepath.Dir(c.File("old@.service", "[Service]\nExecStart=/bin/sh -c 'echo %i; \\\n  exec sleep infinity'\n"))
	fleetctl := func(args ...string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), cluster.Soon)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "FLEETCTL_ENDPOINT=unix://"+c.Lab.Socket("m1"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("fleetctl %s: %v: %s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	wants := func(count int, what string, args ...string) {
		t.Helper()
		if out := fleetctl(args...); strings.Count(out, what) != count {
			t.Errorf("fleetctl %s: want %q %d times, got %s", strings.Join(args, " "), what, count, out)
		}
	}
	wants(3, "hostname=m", "list-machines")
	wants(1, "old@.service inactive", "submit", "old@.service")
	wants(2, ".service loaded", "load", "old@1", "old@2")
	wants(2, "loaded", "list-unit-files", "--no-legend", "--fields=state")
	wants(2, ".service launched", "start", "old@1", "old@2")
	wants(2, "running", "list-units", "--no-legend", "--fields=sub")
	wants(1, "echo %i; \\\n  exec", "cat", "old@1")

	before := c.Active("old@1.service")["old@1.service"].MainPID
	fleetctl("restart", "old@1")
	// fleetctl waits only until the unit is "launched", which is also true of its old process.
	c.Eventually("it has a new process", cluster.Soon, func() (string, bool) {
		units := c.Units("old@1.service")
		if len(units) != 1 || len(units[0].States) != 1 {
			return cluster.Summary(units), false
		}
		s := units[0].States[0]
		return cluster.Summary(units), s.Active == "active" && s.MainPID != before
	})
	wants(1, "Successfully stopped", "stop", "old@1")
	wants(1, "dead", "list-units", "--no-legend", "--fields=sub")
	wants(1, "Successfully unloaded", "unload", "old@1")
	c.Eventually("its machine has unloaded it", cluster.Soon, func() (string, bool) { // a stopped unit is "inactive" before that
		out := fleetctl("list-units", "--no-legend")
		return out, strings.Count(out, "old@") == 1
	})
	wants(3, "Destroyed", "destroy", "old@1", "old@2", "old@")
	wants(0, "old@", "list-unit-files")
	c.Eventually("nothing of them is left", cluster.Soon, func() (string, bool) {
		left := cluster.Summary(c.Units("old@*"))
		return left, left == ""
	})
}
