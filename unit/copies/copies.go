package copies

import (
	"fmt"
	"strconv"

	"github.com/clusterd/clusterd/unit/option"
)

// Max is the most copies that a unit may ask for.
const Max = 5

// Key declares Copies=.
func Key() option.Key[int] {
	return option.New("Copies", option.OneWord|option.Literal, option.Restarts, "2",
		"Keeps the unit's named volumes on this many machines, so that it survives the loss of its own: see [replicated volumes](copies.md).",
		func(_ int, w option.Word) (int, error) {
			if n, err := strconv.Atoi(w.Text); err == nil && n >= 1 && n <= Max {
				return n, nil
			}
			return 0, fmt.Errorf("it is a number from 1 to %d, which counts the copy that the unit uses", Max)
		})
}
