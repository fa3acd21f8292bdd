package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A refusal is reported for milliseconds, so a client that watches the unit can miss it.
func TestAnAssignmentKeepsTheFirstRefusal(t *testing.T) {
	for _, row := range []struct{ reason, options string }{
		{"name-taken(/etc/a.service)", ""},
		{"name-taken(/etc/a.service)", "Fencing=manual"},
		{"no-path(/srv/a)", ""},
		{"unfit(Key=)", ""},
	} {
		w := newWorld(t, "machine m1 runs:249\nmachine m2 runs:252\nunit a.service launched "+row.options+
			"\nassigned m1 a.service launched\nobserved m1 a.service inactive reason="+row.reason)
		check := func(when, want string) {
			t.Helper()
			clear(w.known) // a new index reads all records
			settle(t, w, w.index(nil), start, func() string { return when })
			a, err := registry.Decode[registry.Assignment](w.records(registry.Single(registry.AssignmentKey("m2", "a.service")))[0])
			if got := a.GetRefusedBy() + " " + a.GetRefusal(); err != nil || got != want {
				t.Errorf("%s: the assignment has %q, %v; want %q", when, got, err, want)
			}
		}
		check("after the move", "m1 "+row.reason)
		check("under the next leader", "m1 "+row.reason)
		w.say("unit a.service launched g2 " + row.options)
		check("after the next change", " ")
	}
}
