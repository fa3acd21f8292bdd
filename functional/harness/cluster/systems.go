package cluster

import "strings"

// Systemd is the number of a machine's systemd.
func (c *Cluster) Systemd(machine string) string {
	c.Helper()
	return strings.Fields(c.Must(machine, "systemctl", "--version"))[1]
}

// lacks skips the rest of a test that needs something which another system doesn't have.
// This host's own system must have everything: there, skipping a test would look like
// passing it.
func (c *Cluster) lacks(what string) {
	c.Helper()
	if *System == "" && !*V2 {
		c.Fatalf("this test needs %s, which this host lacks", what)
	}
	c.Skipf("needs %s, which these machines lack", what)
}

// NeedsProgram is for tests that run a program on machines which small systems don't have.
func (c *Cluster) NeedsProgram(name string) {
	c.Helper()
	if _, code := c.On("m1", "sh", "-c", "command -v "+name); code != 0 {
		c.lacks(name)
	}
}

// NeedsController is for tests that see a limit kept. A host that has the controller in
// cgroup v1 can't give it to machines with v2 alone.
func (c *Cluster) NeedsController(name string) {
	c.Helper()
	if _, code := c.On("m1", "sh", "-c", "test -d /sys/fs/cgroup/"+name+" || grep -qw "+name+" /sys/fs/cgroup/cgroup.controllers"); code != 0 {
		c.lacks("the " + name + " controller")
	}
}
