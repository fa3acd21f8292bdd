package functional

import (
	"os/exec"
	"path/filepath"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// installHelper copies a program of make lab-helpers to a path below a machine's /var/lib.
func (c *cluster) installHelper(machine, program, path string) {
	c.Helper()
	built := needs.Built(c, filepath.Join("../bin/helpers", program), "lab-helpers")
	if out, err := exec.Command("install", "-D", built, filepath.Join(c.lab.Dir(machine), "lib", path)).CombinedOutput(); err != nil {
		c.Fatalf("install %s: %v: %s", program, err, out)
	}
}
