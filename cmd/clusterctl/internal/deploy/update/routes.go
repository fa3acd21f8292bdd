package update

import (
	"bytes"

	"github.com/clusterd/clusterd/unit"
)

// MayHaveRoute reports whether a unit's text may have a route. It does not parse the text.
func MayHaveRoute(text []byte) bool { return bytes.Contains(text, []byte("Route=")) }

// MayPauseWrites reports whether a unit's text may make a route wait for a standby.
func MayPauseWrites(text []byte) bool { return unit.MayHaveCopies(text) || unit.MayConfirm(text) }
