package rollout

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// A release lets a unit try its new version on one instance, or on a stand-in, while the units that it
// comes after try theirs. It holds the other instances until those units are updated. A hold is in no
// record: a new leader holds all units of a release until it has looked at that release.

// Hold keeps a unit's new version on its first instance, or lets it go on.
func (ro *Controller) Hold(name unit.Name, held bool) {
	if ro.standIns.held[name] == held {
		return
	}
	state.SetMember(ro.standIns.held, name, held)
	if r := ro.byFamily[rolling.FamilyOf(name)]; r != nil && !ro.standIns.now.IsZero() {
		r.due = time.Unix(0, 0) // at once
	}
}

// StartsFirst says that a unit tries a new version on a stand-in.
func (ro *Controller) StartsFirst(u *state.Unit) bool { return ro.standIns.startsFirst(u) }

// HasTrustedStandIn says that a stand-in works with a unit's new version; see [state.Files.IsTrusted].
func (ro *Controller) HasTrustedStandIn(u *state.Unit) bool {
	for id := range u.Assigned.All() {
		if s := ro.standIns.current(u, id); s != nil {
			judged, _ := ro.standIns.judge(s, id)
			return judged == rolling.Healthy && ro.Files.IsTrusted(s, id)
		}
	}
	return false
}
