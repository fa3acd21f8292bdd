package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const fencedPair = `machine m1 fences
	machine m2 fences
	machine m3 fences
	unit db.service launched Fencing=lease
	assigned m1 db.service launched
	observed m1 db.service active`

// A unit that must never run twice at once goes elsewhere when it has surely ended.
func TestNothingStartsBeforeTheOtherHasEnded(t *testing.T) {
	const waits = `put pending/db.service pin:dead-fenced m1`
	const moves = `put assignments/m2/db.service launched g1 + delete assignments/m1/db.service + delete pending/db.service`
	t.Run("a machine that is silent", func(t *testing.T) {
		story(t, says{"m1": Dead}, step{given: fencedPair}, step{given: "dies m1"},
			step{after: 2 * time.Second, want: waits},
			step{after: 14 * time.Second},
			step{after: 15 * time.Second, want: moves})
	})
	t.Run("one that shuts down", func(t *testing.T) {
		story(t, nil, step{given: fencedPair},
			step{given: "shutdown m1", want: `put pending/db.service pin:shut-down-fenced m1`},
			step{after: 15 * time.Second, want: moves})
	})
	t.Run("one whose clusterd was stopped: the unit goes on for as long", func(t *testing.T) {
		story(t, nil, step{given: fencedPair}, step{given: "away m1"},
			step{after: 15 * time.Minute, want: `put pending/db.service pin:away-fenced m1 15m0s`},
			step{after: 15*time.Minute + 15*time.Second, want: moves})
	})
	t.Run("one that an operator says is dead", func(t *testing.T) {
		story(t, nil, step{given: fencedPair}, step{given: "dies m1"},
			step{given: "confirmed m1", want: `put assignments/m2/db.service launched g1 + delete assignments/m1/db.service`})
	})
	t.Run("one that is removed, whatever it runs", func(t *testing.T) {
		story(t, nil, step{given: fencedPair},
			step{given: "removed m1\ndies m1", want: `put pending/db.service pin:removed-fenced m1`},
			step{after: 15 * time.Second, want: moves},
			step{after: 15 * time.Second, want: `delete observed/m1/db.service`})
	})
	t.Run("one that is drained", func(t *testing.T) {
		story(t, nil, step{given: fencedPair},
			step{given: "drain m1", want: `put assignments/m1/db.service gone g1`},
			step{given: "observed m1 db.service inactive gone", want: `delete assignments/m1/db.service + delete observed/m1/db.service`},
			step{want: `put assignments/m2/db.service launched g1`})
	})
	t.Run("one that is drained, and dies before the unit has ended", func(t *testing.T) {
		story(t, says{"m1": Dead}, step{given: fencedPair},
			step{given: "drain m1", want: `put assignments/m1/db.service gone g1`},
			step{given: "dies m1"},
			step{after: 14 * time.Second},
			step{after: 15 * time.Second, want: `put assignments/m2/db.service launched g1`})
	})
	t.Run("a group waits for the one that may run only once", func(t *testing.T) {
		story(t, says{"m1": Dead}, step{given: fencedPair + `
				unit web.service launched Requires=db.service
				assigned m1 web.service launched
				observed m1 web.service active`}, step{given: "dies m1"},
			step{after: 2 * time.Second, want: waits + `
				put pending/web.service pin:dead-may-run-peer m1`},
			step{after: 15 * time.Second, want: moves + `
				put assignments/m2/web.service launched g1 + delete assignments/m1/web.service + delete pending/web.service`})
	})
}

// With Fencing=manual only an operator's word counts.
func TestNothingMovesUntilAnOperatorSaysSo(t *testing.T) {
	story(t, says{"m1": Dead},
		step{given: "machine m1\nmachine m2\nmachine m3\nunit db.service launched Fencing=manual", want: `put assignments/m1/db.service launched g1`},
		step{given: "observed m1 db.service active"}, step{given: "dies m1"},
		step{after: 2 * time.Second, want: `put pending/db.service pin:dead-unconfirmed m1 confirm-dead`},
		step{after: 24 * time.Hour},
		step{given: "confirmed m1", after: 24 * time.Hour, want: `put assignments/m2/db.service launched g1 + delete assignments/m1/db.service + delete pending/db.service`})
}

// stalledWatch is a store whose first watch of everything delivers only what the test sends.
type stalledWatch struct {
	registry.Store
	first chan registry.Changes
	used  bool
}

func (s *stalledWatch) Watch(ctx context.Context, r registry.Range, after registry.Revision) <-chan registry.Changes {
	if r != registry.Everything() || s.used {
		return s.Store.Watch(ctx, r, after)
	}
	s.used = true
	return s.first
}

func TestFencingWaitsAgainAfterMissedRevisions(t *testing.T) {
	for _, leaves := range []string{"dies m1", "shutdown m1"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, fencedPair+"\n"+leaves)
			store := &stalledWatch{Store: w.store, first: make(chan registry.Changes)}
			defer w.run(store, "m2", says{"m1": Dead}).stop()
			time.Sleep(time.Minute)
			w.say("returns m1 boot1\n" + leaves)
			close(store.first)
			time.Sleep(14 * time.Second)
			w.settles("m1/db.service launched")
			time.Sleep(2 * time.Second)
			w.settles("m2/db.service launched")
		})
	}
}
