package unit

import (
	"fmt"
	"slices"
)

// Fencing is what has to be certain about a lost machine before its units
// start elsewhere. Each kind asks for more than the one before.
type Fencing int

const (
	// FencingNone asks for nothing: while the machine is only cut off, there may be
	// two copies of the unit.
	FencingNone Fencing = iota
	// FencingTimer is the default for a timer: while its machine can't reach the cluster, it
	// starts nothing. It goes elsewhere once that is certain, or at once if the machine's
	// clusterd is too old to hold it back.
	FencingTimer
	// FencingLease makes the machine end the unit itself once it can't reach the
	// cluster any more. Elsewhere the unit starts when that has surely been done.
	FencingLease
	// FencingManual asks for an operator who says that the machine is dead.
	FencingManual
)

// FenceToken is the variable that tells a unit's program how new its place is, for storage
// outside that is to refuse older ones.
const FenceToken = "CLUSTER_FENCE_TOKEN"

// fencings are in the order of the constants. No file asks for "timer".
var fencings = []string{"none", "timer", "lease", "manual"}

func (f Fencing) String() string { return fencings[f] }

// fencingDefault is the Fencing of a unit whose file has none.
func fencingDefault(n Name) Fencing {
	if n.Type() == "timer" {
		return FencingTimer
	}
	return FencingNone
}

func (r *optionReader) fencing(text string, a assignment) {
	kind := Fencing(slices.Index(fencings, text))
	if kind < 0 || kind == FencingTimer {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a kind of fencing", a.key, excerpt(text)), "write none, lease or manual")
		return
	}
	r.Fencing = kind
	r.DeclinesFencing = kind == FencingNone
	if kind == FencingNone {
		r.use("Fencing").line = 0 // which any unit may say
	}
}

func (r *optionReader) resetFencing() {
	r.Fencing = fencingDefault(r.unit)
	r.DeclinesFencing = false
}
