package engine

import (
	"testing"
	"time"
)

func TestMove(t *testing.T) {
	const begin = `machine m1
		machine m2
		machine m3
		unit a.service launched
		assigned m1 a.service launched
		observed m1 a.service active`
	t.Run("a wish moves the unit in one transaction, and ends", func(t *testing.T) {
		story(t, nil, step{given: begin},
			step{given: "unit a.service launched wish:m3", want: `
				put assignments/m3/a.service launched g1 + put assignments/m1/a.service gone g1 + put units/a.service`},
			step{given: "observed m3 a.service active\nobserved m1 a.service inactive gone", want: `
				put assignments/m3/a.service launched g1
				delete assignments/m1/a.service + delete observed/m1/a.service`},
			// Nothing pulls it back, nor to m3 once more after it had to leave there.
			step{given: "machine m3 drained", want: `put assignments/m1/a.service launched g1 + put assignments/m3/a.service gone g1`},
			step{given: "machine m4\nmachine m2 cordoned"})
	})
	t.Run("one that rules forbid is declined, with the reasons, and the unit stays", func(t *testing.T) {
		story(t, nil, step{given: begin + `
				machine m3 cordoned
				unit b.service launched Conflicts=a.service
				assigned m3 b.service launched`},
			step{given: "unit a.service launched wish:m3", want: `
				put units/a.service declined: pin:cordoned-conflict b.service`},
			step{given: "machine m2 cordoned"})
	})
	t.Run("a machine that isn't there", func(t *testing.T) {
		story(t, nil, step{given: begin},
			step{given: "unit a.service launched wish:m9", want: `put units/a.service declined: pin:not-registered`})
	})
	t.Run("not away from a machine that may run it still", func(t *testing.T) {
		story(t, nil, step{given: begin}, step{given: "dies m1"},
			step{given: "unit a.service launched wish:m3", want: `put units/a.service declined: pin:silent m1`})
	})
	t.Run("where it is already", func(t *testing.T) {
		story(t, nil, step{given: begin},
			step{given: "unit a.service launched wish:m1", want: `put units/a.service`})
	})
	t.Run("a unit that waits for a place gets this one", func(t *testing.T) {
		story(t, nil, step{given: "machine m1\nmachine m2\nunit a.service launched wish:m2", want: `
			put assignments/m2/a.service launched g1 + put units/a.service`})
	})
}

const threeWebs = `machine m1
	machine m2
	unit web@1.service launched MinAvailable=2
	assigned m1 web@1.service launched
	observed m1 web@1.service active
	unit web@2.service launched MinAvailable=2
	assigned m1 web@2.service launched
	observed m1 web@2.service active
	unit web@3.service launched MinAvailable=2
	assigned m1 web@3.service launched
	observed m1 web@3.service active`

func TestMinAvailable_DrainsOneAfterTheOther(t *testing.T) {
	story(t, nil, step{given: threeWebs},
		step{given: "machine m1 drained", want: `
			put assignments/m2/web@1.service launched g1 + put assignments/m1/web@1.service gone g1
			put pending/web@2.service [min-available m1] it should leave m1, but pin:kept-for-now MinAvailable=2 2 3 web@.service
			put pending/web@3.service [min-available m1] it should leave m1, but pin:kept-for-now-2 MinAvailable=2 2 3 web@.service`},
		step{given: "observed m2 web@1.service activating\nobserved m1 web@1.service inactive gone", want: `
			put assignments/m2/web@1.service launched g1
			delete assignments/m1/web@1.service + delete observed/m1/web@1.service`},
		step{given: "observed m2 web@1.service active", want: `
			put assignments/m2/web@2.service launched g1 + put assignments/m1/web@2.service gone g1 + delete pending/web@2.service`},
		step{given: "observed m2 web@2.service active", want: `
			put assignments/m2/web@2.service launched g1
			put assignments/m2/web@3.service launched g1 + put assignments/m1/web@3.service gone g1 + delete pending/web@3.service`})
}

func TestMinAvailable(t *testing.T) {
	t.Run("one that isn't active may go at once", func(t *testing.T) {
		story(t, nil, step{given: threeWebs + "\nobserved m1 web@3.service failed"},
			step{given: "machine m1 drained", want: `
				put pending/web@1.service [min-available m1] it should leave m1, but pin:kept-for-now MinAvailable=2 2 3 web@.service
				put pending/web@2.service [min-available m1] it should leave m1, but pin:kept-for-now-2 MinAvailable=2 2 3 web@.service
				put assignments/m2/web@3.service launched g1 + put assignments/m1/web@3.service gone g1`})
	})
	t.Run("too few ever, until one more is wanted", func(t *testing.T) {
		story(t, nil, step{given: `machine m1
				machine m2
				unit web@1.service launched MinAvailable=1
				assigned m1 web@1.service launched
				observed m1 web@1.service active`},
			step{given: "machine m1 drained", want: `
				put pending/web@1.service [too-few m1] it should leave m1, but pin:too-few MinAvailable=1 1 web@.service scale 2`},
			step{given: "unit web@2.service launched MinAvailable=1", want: `
				put pending/web@1.service [min-available m1] it should leave m1, but pin:kept-for-now-3 MinAvailable=1 1 2 web@.service
				put assignments/m2/web@2.service launched g1`},
			step{given: "observed m2 web@2.service active", want: `
				put assignments/m2/web@1.service launched g1 + put assignments/m1/web@1.service gone g1 + delete pending/web@1.service`})
	})
	t.Run("all of them can't be moved", func(t *testing.T) {
		story(t, nil, step{given: `machine m1
				machine m2
				unit web@1.service launched MinAvailable=100%
				assigned m1 web@1.service launched
				observed m1 web@1.service active`},
			step{given: "machine m1 drained", want: `
				put pending/web@1.service [too-few m1] it should leave m1, but pin:never-enough MinAvailable=100% 1 web@.service`})
	})
	t.Run("a wish waits as well, and is kept", func(t *testing.T) {
		story(t, nil, step{given: threeWebs + "\nobserved m1 web@3.service failed"},
			step{given: "unit web@1.service launched MinAvailable=2 wish:m2", want: `
				put pending/web@1.service [min-available m1] it should leave m1, but pin:kept-for-now MinAvailable=2 2 3 web@.service`},
			step{given: "observed m1 web@3.service active", want: `
				put assignments/m2/web@1.service launched g1 + put assignments/m1/web@1.service gone g1 + delete pending/web@1.service + put units/web@1.service`})
	})
	t.Run("a dead machine doesn't wait", func(t *testing.T) {
		story(t, says{"m1": Dead}, step{given: threeWebs + "\nmachine m3"}, step{given: "dies m1"},
			step{after: 2 * time.Second, want: `
				put assignments/m2/web@1.service launched g1 + delete assignments/m1/web@1.service
				put assignments/m3/web@2.service launched g1 + delete assignments/m1/web@2.service
				put assignments/m2/web@3.service launched g1 + delete assignments/m1/web@3.service`})
	})
}

// With more than half of the machines missing nothing moves, except from
// a machine whose death an operator confirms.
func TestAConfirmedDeathMovesUnitsThoughTheBrakeHolds(t *testing.T) {
	story(t, says{"m2": Dead, "m3": Dead},
		step{given: `machine m1
			machine m2
			machine m3
			unit a.service launched
			assigned m2 a.service launched
			observed m2 a.service active
			unit b.service launched
			assigned m3 b.service launched
			observed m3 b.service active`},
		step{given: "dies m2\ndies m3"},
		step{after: time.Hour, want: `
			put pending/a.service pin:dead-too-many-missing m2 confirm-dead
			put pending/b.service pin:dead-too-many-missing-2 m3 confirm-dead`},
		step{after: time.Hour, given: "confirmed m2", want: `
			put assignments/m1/a.service launched g1 + delete assignments/m2/a.service + delete pending/a.service`},
		step{after: 2 * time.Hour})
	t.Run("without waiting for the grace", func(t *testing.T) {
		story(t, says{"m2": Alive},
			step{given: "machine m1\nmachine m2\nmachine m3\nunit a.service launched\nassigned m2 a.service launched"},
			step{given: "dies m2"},
			step{given: "confirmed m2", want: `put assignments/m1/a.service launched g1 + delete assignments/m2/a.service`})
	})
}
