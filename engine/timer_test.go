package engine

import (
	"testing"
	"time"
)

// TestTimerTakesItsLastRunAlong has a timer leave a machine that is drained, and one
// that dies.
func TestTimerTakesItsLastRunAlong(t *testing.T) {
	const given = "machine m1\n machine m2 cordoned\n machine m3 cordoned\n unit a.service loaded\n unit a.timer launched\n" +
		"assigned m1 a.service loaded\n assigned m1 a.timer launched\n observed m1 a.service inactive\n observed m1 a.timer active elapsed=7"
	t.Run("drained", func(t *testing.T) {
		story(t, nil,
			step{given: given},
			step{given: "restore m2\n drain m1", want: `put assignments/m2/a.service loaded g1 + put assignments/m1/a.service gone g1
				put assignments/m1/a.timer gone g1`},
			step{given: "observed m1 a.service inactive gone\n observed m1 a.timer inactive gone elapsed=8", want: `delete assignments/m1/a.service + delete observed/m1/a.service
				put units/a.timer elapsed at 8`},
			step{want: "delete assignments/m1/a.timer + delete observed/m1/a.timer"},
			step{want: "put assignments/m2/a.timer launched g1 elapsed at 8"},
			step{given: "observed m2 a.timer active elapsed=9"}, // that is for the next time
		)
	})
	t.Run("dead", func(t *testing.T) {
		story(t, nil,
			step{given: given},
			step{given: "restore m2\n dies m1"},
			step{after: 3600e9, want: `put assignments/m2/a.service loaded g1 + delete assignments/m1/a.service
				put units/a.timer elapsed at 7`},
			step{after: 3601e9, want: "put assignments/m2/a.timer launched g1 elapsed at 7 + delete assignments/m1/a.timer"},
		)
	})
}

// TestNoTimerOnTwoMachines has a timer's machine cut off.
func TestNoTimerOnTwoMachines(t *testing.T) {
	const pair = "unit a.service loaded\n unit a.timer launched\n assigned m1 a.service loaded\n assigned m1 a.timer launched\n observed m1 a.service inactive\n observed m1 a.timer active elapsed=7"
	const moved = "put assignments/m2/a.timer launched g1 elapsed at 7 + delete assignments/m1/a.timer"
	t.Run("it waits until the other has surely stopped", func(t *testing.T) {
		story(t, says{"m1": Dead},
			step{given: "machine m1 fences\n machine m2\n machine m3\n" + pair}, step{given: "dies m1"},
			step{after: 2 * time.Second, want: `put pending/a.service pin:dead-may-run-peer m1
				put pending/a.timer pin:dead-fenced m1`},
			step{after: 14 * time.Second},
			step{after: 15 * time.Second, want: `put assignments/m2/a.service loaded g1 + delete assignments/m1/a.service + delete pending/a.service
				put units/a.timer elapsed at 7`},
			step{after: 15 * time.Second, want: moved + " + delete pending/a.timer"})
	})
	t.Run("its machine has not promised to stop it, so nobody waits for that", func(t *testing.T) {
		story(t, says{"m1": Dead},
			step{given: "machine m1\n machine m2\n machine m3\n" + pair}, step{given: "dies m1"},
			step{after: 2 * time.Second, want: `put assignments/m2/a.service loaded g1 + delete assignments/m1/a.service
				put units/a.timer elapsed at 7`},
			step{after: 2 * time.Second, want: moved})
	})
}
