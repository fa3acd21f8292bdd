package customers

import (
	"fmt"
	"slices"
	"time"
)

// Restore is the restore of a snapshot while customers place orders.
type Restore struct {
	SnapshotAsked, SnapshotTaken time.Time
	Asked, Ended                 time.Time
	Succeeded                    bool
}

// Remaining leaves out the orders that the restore has undone. These lie between the snapshot and
// one later moment, so an order that is missing after a later one was kept still counts as lost.
// It returns an error if a successful restore has kept an order that it had to undo.
func (r Restore) Remaining(orders []Order, stored []string) ([]Order, error) {
	if !r.Succeeded {
		return orders, nil
	}
	undoneUntil := r.Ended
	for _, o := range Kept(orders, stored) {
		if o.Sent.Before(r.SnapshotTaken) || o.Answered.After(undoneUntil) {
			continue
		}
		if o.Answered.Before(r.Asked) {
			return orders, fmt.Errorf("the restore has not undone %v", o)
		}
		undoneUntil = o.Answered
	}
	present := setOf(stored)
	return slices.DeleteFunc(slices.Clone(orders), func(o Order) bool {
		return !present[o.ID] && o.Answered.After(r.SnapshotAsked) && o.Sent.Before(undoneUntil)
	}), nil
}
