package registry

// Origin distinguishes units that had the same name at different times, since each counts its
// generations from 1. It is the revision at which the unit's record was created. 0 means unknown.
type Origin int64

// OriginRestored is the origin of all units that came with a backup. A restore creates their
// records again, and must not make them look newer than the copies that machines have.
const OriginRestored Origin = 1

// Precedes reports whether o is known to be the origin of an earlier unit than other.
func (o Origin) Precedes(other Origin) bool { return o != 0 && o < other }

// IsOfNamesake reports whether the observation is of an earlier unit than the assigned one.
// Its generation then says nothing about the assignment. Either may be nil.
func (o *Observed) IsOfNamesake(a *Assignment) bool {
	return Origin(o.GetOrigin()).Precedes(Origin(a.GetOrigin()))
}
