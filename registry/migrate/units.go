package migrate

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// numberVersions gives each version of a unit a number, and makes the present text the first in its
// history. Release 0.1 did neither. When it changed the text of a later release's unit, it left the
// number and the digests of the earlier text in the record.
func numberVersions(u *registry.Unit) (changed bool) {
	arePinned := len(u.History) > 0 && u.History[0].Number == u.Number
	var last uint64
	for _, v := range slices.Backward(u.History) {
		if v.Number == 0 { // it also lacks the record of how its text was accepted
			v.AllowUnknown = u.AllowUnknown
		}
		if v.Number <= last {
			v.Number = last + 1
			changed = true
		}
		last = v.Number
	}
	if u.File == "" {
		return changed
	}
	if len(u.History) == 0 || u.History[0].File != u.File {
		last++
		present := &registry.UnitVersion{
			File: u.File, Number: last, SubmittedUnixMs: u.ChangedUnixMs, Who: u.Who, Why: u.Why,
			AllowUnknown: u.AllowUnknown, VerifiedBy: u.VerifiedBy, NeedsSystemd: u.NeedsSystemd,
		}
		u.History = slices.Insert(u.History, 0, present)
		changed = true
	}
	if !changed && u.Number == last {
		return false
	}
	u.Number = last
	if !arePinned {
		u.Images = nil
	}
	return true
}

// markHandlers sets UnitVersion.Handler, for which releases before 0.5 had only the reason's words.
func markHandlers(u *registry.Unit) (changed bool) {
	for _, v := range u.History {
		if !v.Handler && strings.HasSuffix(v.Why, " names it as a handler") {
			v.Handler = true
			changed = true
		}
	}
	return changed
}

// splitRolloutFailure sets Rollout.Failure from the text "UNIT: CAUSE" or "UNIT on HOST: CAUSE".
func splitRolloutFailure(u *registry.Unit) bool {
	r := u.Rollout
	if r.GetFailed() == "" || r.Failure != nil {
		return false
	}
	where, cause, hasCause := strings.Cut(r.Failed, ": ")
	name, hostname, _ := strings.Cut(where, " on ")
	if parsed, err := unit.ParseName(name); err != nil || string(parsed) != name || !hasCause {
		return false // no unit has failed: somebody has taken a secret back
	}
	r.Failure = &registry.RolloutFailure{
		Unit: name, Hostname: hostname, Cause: cause,
		Unplaceable: strings.HasPrefix(cause, "it can't be placed: "),
	}
	return true
}
