package cluster

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Unit is a unit as list-units --output=json shows it, as far as tests look.
type Unit struct {
	Name    string `json:"name"`
	Known   bool   `json:"known"`
	Target  string `json:"target"`
	Pending *struct {
		Text string `json:"text"`
	} `json:"pending"`
	States []UnitState `json:"states"`
}

// UnitState is the state of a unit on one machine.
type UnitState struct {
	Machine   string `json:"machine"`
	Hostname  string `json:"hostname"`
	MachineIs string `json:"machineIs"`
	Assigned  string `json:"assigned"`
	Load      string `json:"load"`
	Active    string `json:"active"`
	Sub       string `json:"sub"`
	MainPID   int    `json:"mainPID"`
	Result    string `json:"result"`
	Reason    string `json:"reason"`
	Unclaimed bool   `json:"unclaimed"`
	Health    string `json:"health"`
}

// Units lists units; without patterns all.
func (c *Cluster) Units(patterns ...string) []Unit {
	c.Helper()
	var all []Unit
	c.Read(&all, append([]string{"list-units", "--output=json"}, patterns...)...)
	return all
}

// Summary is Units on one line each, for comparing and for telling what was
// seen: "web.service m1 active/running".
func Summary(units []Unit) string {
	var lines []string
	for _, u := range units {
		if len(u.States) == 0 {
			line := u.Name + " nowhere " + u.Target
			if u.Pending != nil {
				line += " pending: " + u.Pending.Text
			}
			lines = append(lines, line)
		}
		for _, s := range u.States {
			line := fmt.Sprintf("%s %s %s/%s", u.Name, s.Hostname, s.Active, s.Sub)
			if s.Unclaimed {
				line += " unclaimed"
			}
			if s.Reason != "" {
				line += " (" + s.Reason + ")"
			}
			if s.MachineIs != "alive" {
				line += " machine " + s.MachineIs
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// Active returns where each unit that matches is active, and fails unless
// each is active in exactly one place.
func (c *Cluster) Active(patterns ...string) map[string]UnitState {
	c.Helper()
	where := map[string]UnitState{}
	all := c.Units(patterns...)
	for _, u := range all {
		if len(u.States) != 1 || u.States[0].Active != "active" {
			c.Fatalf("want each of %v active in one place; seen:\n%s", patterns, Summary(all))
		}
		where[u.Name] = u.States[0]
	}
	return where
}

// BecomeActive is Active for units that no command has waited for: a program may be seen
// at work before its machine has told the cluster.
func (c *Cluster) BecomeActive(patterns ...string) map[string]UnitState {
	c.Helper()
	c.Eventually(fmt.Sprintf("each of %v is active in one place", patterns), Soon, func() (string, bool) {
		all := c.Units(patterns...)
		return Summary(all), !slices.ContainsFunc(all, func(u Unit) bool {
			return len(u.States) != 1 || u.States[0].Active != "active"
		})
	})
	return c.Active(patterns...)
}

// PlacesAUnit shows that the engine places units and that agents start them.
func (c *Cluster) PlacesAUnit() {
	c.Helper()
	name := fmt.Sprintf("sign-%d.service", time.Now().UnixNano())
	c.Ctl("start", c.File(name, Sleeper("")))
	c.Active(name)
	c.Ctl("destroy", name)
}

// Destroyed makes sure that units are gone at the test's end, and waits for it.
// Those that are not there any more are left out: one unknown name, and clusterctl
// destroys none.
func (c *Cluster) Destroyed(names ...string) {
	c.Cleanup(func() {
		var known []string
		run := func(args ...string) []byte {
			cmd := exec.Command(filepath.Join(Bin, "clusterctl"), args...)
			cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+c.Lab.Name())
			out, err := cmd.Output()
			if err != nil {
				c.Errorf("clean up: %s: %v: %s", args[0], err, out)
			}
			return out
		}
		all := strings.Fields(string(run("list-unit-files", "--no-legend", "--fields", "unit")))
		for _, name := range names {
			if slices.Contains(all, name) || slices.Contains(all, name+".service") {
				known = append(known, name)
			}
		}
		if len(known) > 0 {
			run(append([]string{"destroy"}, known...)...)
		}
	})
}

// Show reads properties of a unit from a machine's own systemd.
func (c *Cluster) Show(machine, unit string, properties ...string) map[string]string {
	c.Helper()
	out := c.Must(machine, "systemctl", "show", "-p", strings.Join(properties, ","), unit)
	values := map[string]string{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[key] = value
	}
	return values
}

// Identity tells one run of a unit from another: its main PID and start.
func (c *Cluster) Identity(machine, unit string) string {
	c.Helper()
	p := c.Show(machine, unit, "MainPID", "ExecMainStartTimestampMonotonic")
	return p["MainPID"] + " since " + p["ExecMainStartTimestampMonotonic"]
}

// Identities are all active units with their machine, main PID and its start,
// read from the machines' own systemd: no registry is asked.
func (c *Cluster) Identities(where map[string]UnitState) string {
	c.Helper()
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(where)) {
		lines = append(lines, fmt.Sprintf("%s %s %s", name, where[name].Hostname, c.Identity(where[name].Hostname, name)))
	}
	return strings.Join(lines, "\n")
}

// KeepsUnits runs do and fails unless every unit is then the same process as before.
func (c *Cluster) KeepsUnits(what string, where map[string]UnitState, do func()) {
	c.Helper()
	before := c.Identities(where)
	do()
	if after := c.Identities(where); after != before {
		c.Errorf("%s touched units\nbefore:\n%s\nafter:\n%s", what, before, after)
	}
}

// SomeUnits starts what most tests here have running: plain units, a container
// and one on every machine.
func SomeUnits(c *Cluster) map[string]UnitState {
	c.Helper()
	args := []string{"start", "functional/testdata/busybox.service"}
	for i := range 4 {
		args = append(args, c.File(fmt.Sprintf("some-%d.service", i), Sleeper("")))
	}
	c.Ctl(args...)
	return c.Active("some-*", "busybox.service")
}

// ActiveSince is when a unit became active, as the machine's systemd says.
func (c *Cluster) ActiveSince(machine, unit string) time.Time {
	c.Helper()
	text := c.Must(machine, "systemctl", "show", "--timestamp=us+utc", "--value", "-p", "ActiveEnterTimestamp", unit)
	at, err := time.Parse("Mon 2006-01-02 15:04:05.999999 MST", text)
	if err != nil {
		c.Fatalf("when %s became active on %s: %v", unit, machine, err)
	}
	return at
}

// MachineOf returns the machine of each unit that matches, which must be active.
func (c *Cluster) MachineOf(patterns ...string) map[string]string {
	c.Helper()
	where := map[string]string{}
	for name, s := range c.Active(patterns...) {
		where[name] = s.Hostname
	}
	return where
}

// SetSecret sets a secret from a file.
func (c *Cluster) SetSecret(name, text string) string {
	c.Helper()
	return c.Ctl("secret", "set", name, c.File("secret", text))
}

// InContainer is the command that runs a program in a unit's container.
func InContainer(unit string, argv ...string) []string {
	return append([]string{"nsrun", "exec", "systemd-" + strings.Replace(unit, "@", "_", 1)}, argv...)
}
