package engine

import (
	"strings"
	"testing"
	"time"
)

const backedUp = `machine m1
	machine m2 fences
	machine m3 dead fences
	unit a.service launched
	restored`

// A restored registry doesn't know what runs on a machine that has not returned yet.
func TestRestoredUnitsWaitForAllMachines(t *testing.T) {
	const (
		waits  = `put pending/a.service pin:silent-restored-may-run m3 confirm-dead`
		placed = `put assignments/m1/a.service launched g1 + delete pending/a.service`
	)
	t.Run("it runs there, and stays", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits},
			step{after: time.Second, given: "observed m3 a.service active unclaimed\nreturns m3 boot1", want: `put assignments/m3/a.service launched g1 + delete pending/a.service`})
	})
	t.Run("it doesn't", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits}, step{after: time.Second, given: "returns m3 boot1", want: placed})
	})
	t.Run("the machine is lost", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits}, step{after: 29 * time.Second}, step{after: 31 * time.Second, want: placed})
	})
	t.Run("it is destroyed meanwhile", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits},
			step{after: time.Second, given: "unit a.service gone g2", want: `delete pending/a.service`},
			step{after: 2 * time.Second, given: "observed m3 a.service active unclaimed\nreturns m3 boot1", want: `put assignments/m3/a.service gone g2`})
	})
	t.Run("a new one waits for nobody", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits}, step{after: time.Second, given: "unit b.service launched", want: `put assignments/m2/b.service launched g1`})
	})
	t.Run("a new one that may run only once does", func(t *testing.T) {
		story(t, nil, step{given: backedUp, want: waits},
			step{after: time.Second, given: "unit b.service launched Fencing=lease", want: `put pending/b.service pin:new-unit-may-run m3 confirm-dead`},
			step{after: 16 * time.Second, want: `put assignments/m2/b.service launched g1 + delete pending/b.service`})
	})
}

// What was changed since the backup, and runs, stays where it is, whatever the backup says.
func TestChangedSinceTheBackup(t *testing.T) {
	t.Run("it was loaded, and is started", func(t *testing.T) {
		story(t, nil, step{given: strings.Replace(backedUp, "launched", "loaded", 1), want: `put pending/a.service pin:silent-restored-may-run m3 confirm-dead`},
			step{after: time.Second, given: "observed m3 a.service active unclaimed\nreturns m3 boot1", want: `put pending/a.service pin:restored-loaded m3 adopt stop`},
			step{after: 2 * time.Second, given: "observed m3 a.service inactive unclaimed", want: `put assignments/m1/a.service loaded g1 + delete pending/a.service`})
	})
	const runs = `machine m1 zone=a
		machine m2 zone=b
		unit a.service launched MachineMetadata=zone=a
		restored
		observed m2 a.service active unclaimed`
	const stays = `put pending/a.service pin:restored-not-allowed m2 adopt restart`
	t.Run("it was for another machine", func(t *testing.T) {
		story(t, nil, step{given: runs, want: stays}, step{after: time.Hour})
	})
	t.Run("it is adopted", func(t *testing.T) {
		story(t, nil, step{given: runs, want: stays},
			step{after: time.Second, given: "unit a.service launched g2 MachineMetadata=zone=b", want: `put assignments/m2/a.service launched g2 + delete pending/a.service`})
	})
	t.Run("it is restarted", func(t *testing.T) {
		story(t, nil, step{given: runs, want: stays},
			step{after: time.Second, given: "unit a.service launched g2 MachineMetadata=zone=a", want: `put assignments/m1/a.service launched g2 + delete pending/a.service`})
	})
	t.Run("its machine is drained", func(t *testing.T) {
		story(t, nil, step{given: runs, want: stays},
			step{after: time.Second, given: "machine m2 zone=b drained", want: `put assignments/m1/a.service launched g1 + delete pending/a.service`})
	})
}

// A unit that was changed after the backup to run on several machines keeps running there.
func TestCopiesSinceTheBackup(t *testing.T) {
	t.Run("it was for fewer machines", func(t *testing.T) {
		story(t, nil, step{given: `machine m1 zone=a
			machine m2 zone=b
			unit a.service launched Global=yes MachineMetadata=zone=a
			restored
			observed m1 a.service active unclaimed
			observed m2 a.service active unclaimed`, want: `put assignments/m1/a.service launched g1`},
			step{after: time.Second, given: "unit a.service launched g2 Global=yes MachineMetadata=zone=a", want: `put assignments/m1/a.service launched g2
put assignments/m2/a.service gone g2`})
	})
	t.Run("it was for one", func(t *testing.T) {
		story(t, nil, step{given: `machine m1
			machine m2
			unit a.service launched
			restored
			observed m1 a.service active unclaimed old
			observed m2 a.service active unclaimed old`, want: `put assignments/m1/a.service launched g1`},
			step{after: time.Second, given: "observed m1 a.service active g1"})
	})
}
