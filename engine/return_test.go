package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A unit that left a machine, and is to be there again at once, isn't started by an agent
// that is just stopping it: it comes back once it is gone.
func TestUnitReturnsOnceItIsGone(t *testing.T) {
	story(t, nil,
		step{given: `machine m1
			machine m2 drained
			unit a.service launched
			assigned m1 a.service launched
			observed m1 a.service active`},
		step{given: "drain m1\n restore m2", want: "put assignments/m2/a.service launched g1 + put assignments/m1/a.service gone g1"},
		step{given: "observed m2 a.service active\n restore m1\n drain m2"},
		step{given: "observed m1 a.service inactive gone", want: "delete assignments/m1/a.service + delete observed/m1/a.service"},
		step{want: "put assignments/m1/a.service launched g1 + put assignments/m2/a.service gone g1"},
	)
}

// The machine was cut off while it prepared the start, so its report doesn't show the unit yet.
func TestDestroyedUnitIsStoppedWhereItWasAboutToStart(t *testing.T) {
	w := newWorld(t, "machine m1\nunit a.service gone g2")
	w.put(registry.ObservedKey("m1", "a.service"), &registry.Observed{Incarnation: "boot1"})
	x := w.index(nil)
	w.feed(x, start)
	if got, want := w.carryOut(x.decided(start)), "put assignments/m1/a.service gone g2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
