package engine

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestWishesRestartNothing: a machine keeps the text that it has of a unit while only
// [X-Cluster] differs. A restart, another text or another machine brings the new one.
func TestWishesRestartNothing(t *testing.T) {
	const runs = "machine m1\nmachine m2 disk=ssd\nunit a.service launched\nassigned m1 a.service launched\nobserved m1 a.service active"
	for _, tt := range []struct{ name, given, on, text string }{
		{"another wish", "unit a.service launched g2 Priority=2", "m1", ""},
		{"another text, too", "unit a.service launched g2 Nice=2 Priority=2", "m1", "Nice=2 Priority=2"},
		{"its machine doesn't do any more", "unit a.service launched g2 MachineMetadata=disk=ssd", "m2", "MachineMetadata=disk=ssd"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t, runs)
			x := w.index(nil)
			w.feed(x, start)
			w.carryOut(x.decided(start))
			w.say(tt.given)
			w.feed(x, start)
			w.carryOut(x.decided(start))
			var options []string
			for word := range strings.FieldsSeq(tt.text) {
				options = append(options, word)
			}
			told := w.records(registry.Single(registry.AssignmentKey(registry.MachineID(tt.on), "a.service")))
			if len(told) == 0 {
				t.Fatalf("%s was told nothing", tt.on)
			}
			a, err := registry.Decode[registry.Assignment](told[0])
			if err != nil || a.Generation != 2 || unit.Hash(a.File) != w.file(options) {
				t.Errorf("%s was told of %v, %v; want the text with %q", tt.on, a, err, tt.text)
			}
		})
	}
}

// TestChangedWishesAreSoonOld: a unit whose machine goes on with its text doesn't count as
// changed forever. Otherwise it would yield to one that comes to conflict with it later.
func TestChangedWishesAreSoonOld(t *testing.T) {
	story(t, nil,
		step{given: `machine m1
			machine m2
			unit b.service launched
			assigned m1 b.service launched
			observed m1 b.service active
			unit a.service launched
			assigned m1 a.service launched
			observed m1 a.service active`},
		step{given: "unit a.service launched g2 Priority=2", want: "put assignments/m1/a.service launched g2"},
		step{given: "unit b.service launched g2 Conflicts=a.service", want: `
			put assignments/m2/b.service launched g2 + put assignments/m1/b.service gone g2`},
	)
}

// An assignment can have the new text for a generation that the machine has carried out with the
// text before. Another machine's copy goes all the same.
func TestAnAlikeTextConfirmsAnAssignment(t *testing.T) {
	story(t, nil, step{
		given: `machine m1
			machine m2
			unit a.service launched
			observed m1 a.service active unclaimed
			observed m2 a.service active g2
			unit a.service launched g2 Priority=2
			assigned m2 a.service launched g2`,
		want: "put assignments/m1/a.service gone g2",
	})
}
