package engine

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// extension is a part of the index that has records of its own, and that no other part calls.
type extension interface {
	// apply takes any record or its deletion, and ignores those of others.
	apply(e registry.Event)
	// prepare is called when placement knows all units, and before any is decided. It may mark
	// units, and returns what has to be written.
	prepare(now time.Time) []change
	// withholds says that a unit is not to be decided yet. The extension marks it again later.
	withholds(name unit.Name) bool
	// deadline is when prepare has to be called at the latest; zero: after the next event.
	deadline() time.Time
	// pause drops the deadlines, which only a leader can meet.
	pause()
}
