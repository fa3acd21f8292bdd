package engine

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestRenamedUnitStartsAfterTheOldOneHasStopped(t *testing.T) {
	story(t, nil,
		step{given: `machine m1 fences
			machine m2 fences
			unit db.service launched g1 Volume=books
			assigned m2 db.service launched g1
			observed m2 db.service active g1
			volume m2 books db.service`},
		step{given: `unit db.service gone g2 Volume=books
			unit pg.service launched g1 Volume=books`, want: `put assignments/m2/db.service gone g2`},
		step{after: time.Second},
		step{after: 2 * time.Second, given: `observed m2 db.service inactive gone g2`, want: `delete assignments/m2/db.service + delete observed/m2/db.service`},
		step{after: 2 * time.Second, want: `
			delete units/db.service
			put assignments/m2/pg.service launched g1`},
	)
}

func TestUnitStaysWithAVolumeMadeDuringItsMove(t *testing.T) {
	w := newWorld(t, `machine m1 fences drained
		machine m2 fences
		unit db.service launched g1 Volume=books
		assigned m1 db.service launched g1`)
	x := w.index(nil)
	w.feed(x, start)
	move := x.decided(start)[0]
	w.say(`volume m1 books db.service`)
	if _, err := w.store.Commit(context.Background(), move.Preconditions, move.Ops); !errors.Is(err,
		registry.ErrPrecondition) {
		t.Errorf("%s: got %v, want a guard that fails", w.tell(move), err)
	}
}

func TestRenamedUnitWaitsWithItsGroupForTheVolumeOfAFile(t *testing.T) {
	story(t, nil,
		step{given: `machine m1 fences
			unit data-volume.service launched g1 Volume=books
			unit db.service launched g1 Requires=data-volume.service
			assigned m1 data-volume.service launched g1
			assigned m1 db.service launched g1
			observed m1 data-volume.service active g1
			observed m1 db.service active g1
			volume m1 books data-volume.service`},
		step{given: `unit db.service gone g2 Requires=data-volume.service
			unit pg.service launched g1 Requires=data-volume.service
			unit app.service launched g1 Requires=pg.service`, want: `put assignments/m1/db.service gone g2`},
		step{given: `observed m1 db.service inactive gone g2`, want: `delete assignments/m1/db.service + delete observed/m1/db.service`},
		step{want: `
			put assignments/m1/app.service launched g1
			delete units/db.service
			put assignments/m1/pg.service launched g1`},
	)
}

// A volume may have been made or moved since the backup, on a machine that is slow to return.
func TestRestoredUnitWaitsForAVolumeThatNobodyHasReported(t *testing.T) {
	given := strings.Replace(backedUp, "launched", "launched Volume=books", 1)
	wait := []step{
		{given: given, want: `put pending/a.service pin:silent-restored-may-run m3 confirm-dead`},
		{after: time.Minute, want: `put pending/a.service pin:dead-restored-may-have-volume m3 books remove`},
	}
	story(t, nil, append(wait, step{after: time.Hour, given: "volume m3 books a.service\nreturns m3 boot2", want: `put assignments/m3/a.service launched g1 + delete pending/a.service`})...)
	story(t, nil, append(wait, step{after: time.Hour, given: "removed m3", want: `put assignments/m1/a.service launched g1 + delete pending/a.service`})...)
}

// The backup may be older than the unit, and its copies on a machine that has not returned.
func TestNewUnitWithCopiesWaitsForAllMachinesAfterARestore(t *testing.T) {
	given := "machine m1 btrfs\nmachine m2\nmachine m3 dead\nrestored"
	story(t, nil, step{given: given}, step{after: time.Minute},
		step{after: time.Minute, given: "unit a.service launched Volume=books Copies=1", want: `put pending/a.service pin:dead-restored-may-have-volume m3 books remove`})
}
