package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDriverOnSystemd runs the tests of the agent's systemd driver.
//
//test:systemd it uses the D-Bus interface
func TestDriverOnSystemd(t *testing.T) {
	cluster.TakeTurn(t)
	runOnSystemd(t, "systemd", ".")
	runOnSystemd(t, "tools", ".")
}

// TestUnitsAsSystemdHasThem compares what package unit says of some thousand
// files with what systemd has of them.
//
//test:systemd each version reads files in its own way
func TestUnitsAsSystemdHasThem(t *testing.T) {
	cluster.TakeTurn(t)
	runOnSystemd(t, "unit", "^(TestMachine|TestKeysAreThoseOfSystemd)")
}

// runOnSystemd runs tests of a package that need a real systemd, and spoil it,
// on a machine of their own: booting one takes less time than cleaning up.
func runOnSystemd(t *testing.T, pkg, tests string) {
	t.Helper()
	c := cluster.Boot(t, lab.Options{Name: pkg, Machines: 1, Bare: true})
	c.InstallHelper("m1", pkg+".test", "machine.test")
	out := c.Must("m1", "/var/lib/machine.test", "-test.v", "-test.timeout", "3m", "-test.run", tests)
	if strings.Contains(out, "--- SKIP") || !strings.Contains(out, "--- PASS") {
		t.Errorf("tests of %s were skipped, or none matched:\n%s", pkg, out)
	}
}
