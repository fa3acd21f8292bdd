package rolling

// Standing is how far one of the two instances in a [Handover] is.
type Standing int

const (
	Absent   Standing = iota // there is no such instance
	Leaving                  // it is to be gone, and its machine has not confirmed that
	Starting                 // it doesn't serve
	Broken                   // it doesn't serve, and has failed
	Serving                  // it serves, but not yet for UpdateSettle=
	Proven                   // it has served for that long
)

// Handover is a unit that starts first and its stand-in, on one machine. The stand-in starts with
// the new version, the unit restarts once the stand-in is proven, and the stand-in ends once the
// unit is proven.
type Handover struct {
	Unit, StandIn Standing // the unit is Absent unless it is to go on running there
	// Current says that the stand-in has the unit's newest generation, which the unit has yet to get.
	Current bool
	// Watched says that a rollout takes that generation back if it fails.
	Watched bool
}

// Holds says whether a restart of the unit has to wait. If the stand-in is Absent, it waits for a new one.
func (h Handover) Holds() bool {
	switch {
	case h.Current:
		return h.StandIn != Proven && (h.StandIn != Broken || h.Watched)
	case h.Unit < Serving:
		return false // nobody would miss it
	}
	// An earlier stand-in covers a rollback. A new version gets a stand-in of its own, to be tried there.
	return h.StandIn < Serving || h.Watched || h.Unit == Proven
}

// Ends says whether the stand-in is to be gone. It never does while the unit relies on it to restart.
func (h Handover) Ends() bool {
	return h.Unit == Absent || !h.Current && (h.StandIn < Serving || h.Unit == Proven)
}
