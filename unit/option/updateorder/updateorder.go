package updateorder

import (
	"errors"

	"github.com/clusterd/clusterd/unit/option"
)

// Order says whether a unit's new copy starts before its old one stops.
type Order string

// The orders.
const (
	StartFirst Order = "start-first"
	StopFirst  Order = "stop-first"
)

// Key declares UpdateOrder=.
func Key() option.Key[Order] {
	return option.New("UpdateOrder", option.OneWord, option.NoRestart, string(StartFirst),
		"With `start-first`, a new instance of the unit is healthy before the old one stops; with `stop-first`, the two never overlap. See [updates](rollouts.md#starting-first) for the default.",
		func(_ Order, w option.Word) (Order, error) {
			if o := Order(w.Text); o == StartFirst || o == StopFirst {
				return o, nil
			}
			return "", errors.New("it is start-first or stop-first")
		})
}
