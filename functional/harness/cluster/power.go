package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// RebootOnly reboots a machine as its administrator would, and returns how long the boot took.
func (c *Cluster) RebootOnly(machine string) time.Duration {
	c.Helper()
	boots := func() int {
		all, err := c.Lab.Status()
		if err != nil {
			c.Fatal(err)
		}
		return all[slices.IndexFunc(all, func(m lab.Machine) bool { return m.Name == machine })].Boots
	}
	before := boots()
	c.On(machine, "systemctl", "--no-block", "start", "reboot.target") // the reboot may end the command
	c.Eventually(machine+" reboots", 2*time.Minute, func() (string, bool) { return c.Boots(), boots() > before })
	c.Eventually(machine+" has booted", time.Minute, func() (string, bool) {
		seen, code := c.On(machine, "sh", "-c", "systemctl list-jobs; systemctl is-active multi-user.target")
		return seen, code == 0
	})
	took, err := strconv.Atoi(c.Must(machine, "sh", "-c",
		"echo $(($(systemctl show --value -p ActiveEnterTimestampMonotonic multi-user.target) - $(systemctl show --value -p UserspaceTimestampMonotonic)))"))
	if err != nil {
		c.Fatal(err)
	}
	return time.Duration(took) * time.Microsecond
}

// RebootAndWait is RebootOnly, and also waits until clusterd answers on the machine.
func (c *Cluster) RebootAndWait(machine string) time.Duration {
	c.Helper()
	took := c.RebootOnly(machine)
	c.Eventually("clusterd answers on "+machine, time.Minute, func() (string, bool) {
		const needsCertificate = 5 // on an ordinary machine
		seen, code := c.On(machine, "clusterctl", "list-machines")
		return seen, code == 0 || code == needsCertificate
	})
	c.AwaitAlive()
	return took
}

// CutPowerAfter is CutPower, perhaps just after the file system has committed its journal.
func (c *Cluster) CutPowerAfter(machine string, commit bool) {
	c.Helper()
	if !commit {
		c.CutPower(machine)
	} else if err := c.Lab.KillAfterCommit(machine); err != nil {
		c.Fatal(err)
	}
}

// PowerOn boots a machine that is off.
func (c *Cluster) PowerOn(machine string) {
	c.Helper()
	if err := c.Lab.Start(c.Context(), machine); err != nil {
		c.Fatal(err)
	}
}

// AwaitRejoined is AwaitAlive after a quick boot, when the lease of the former boot still counts.
func (c *Cluster) AwaitRejoined() {
	c.Helper()
	for _, m := range c.Running() {
		c.Eventually(m+" has a new lease", 2*time.Minute, func() (string, bool) {
			out, code := c.On(m, "cat", "/run/clusterd/lease")
			return out, code == 0
		})
	}
	c.AwaitAlive()
}

// Boots says how often each machine was booted.
func (c *Cluster) Boots() string {
	c.Helper()
	status, err := c.Lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	var all []string
	for _, m := range status {
		all = append(all, fmt.Sprintf("%s %d", m.Name, m.Boots))
	}
	return strings.Join(all, ", ")
}

// CutPower turns machines off.
func (c *Cluster) CutPower(machines ...string) {
	c.Helper()
	for _, m := range machines {
		if err := c.Lab.Kill(m); err != nil {
			c.Fatal(err)
		}
	}
}
