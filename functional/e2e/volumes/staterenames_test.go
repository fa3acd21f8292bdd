package volumes

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRenamedUnitKeepsItsStateDirectory renames a service without copies, which prefers the other
// machine each time. It must see all that was written under its earlier names.
func TestRenamedUnitKeepsItsStateDirectory(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "staterenames", Machines: 2})
	const state = "DynamicUser=yes\nStateDirectory=notes"
	apply := func(name, text string) []string {
		return []string{"apply", "--yes", "--set", "notes", c.DirWith(map[string]string{name + ".service": text})}
	}
	var rows []string
	writes := func(name, machine string) {
		t.Helper()
		rows = append(rows, name)
		service := name + ".service"
		got := seenBy(c, service, "cd /var/lib/notes; echo "+name+" >>rows; cat rows")
		if on := c.MachineOf(service)[service]; on != machine || got != strings.Join(rows, " ") {
			t.Fatalf("%s is on %s with %q, want %s and %q", name, on, got, machine, rows)
		}
		if problems := c.Ctl("volume", "problems"); problems != "" {
			t.Errorf("after %q:\n%s", rows, problems)
		}
	}
	c.Ctl(apply("a", diary(state, "Prefer=hostname=m1"))...)
	writes("a", "m1")
	c.Ctl(apply("b", diary(state, "Prefer=hostname=m2"))...)
	writes("b", "m1")

	c.Ctl(apply("c", diary(state, "MachineID=m2"))...)
	writes("c", "m2")
	c.Ctl("rollback", "--yes", "--set", "notes") // m1 still has an earlier directory of b
	writes("b", "m2")

	const crashes = "[Service]\nExecStart=/bin/sh -c 'echo d >>/var/lib/notes/rows; exit 1'\n"
	c.Refused(9, []string{"d.service"}, apply("d", crashes+state+"\n[X-Cluster]\nMachineID=m1\n")...)
	rows = append(rows, "d")
	writes("b", "m1")

	c.Ctl(apply("e", diary(state, "Prefer=hostname=m2\nCopies=1"))...)
	writes("e", "m1")
}
