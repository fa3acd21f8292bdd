package protocol

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Roster is the standbys that a primary's answers wait for. It keeps one rule: each standby that the
// registry lists as confirming, or may yet list for a report under way, is awaited.
type Roster struct {
	number uint64   // of the proposal
	listed []string // the proposal: they have all confirmed writes
	// owed may be on the registry's list until that is this proposal.
	owed []string
	// returning are listed once they have the writes of these requests.
	returning map[string]uint64
}

// outbid puts a proposal beyond all that an earlier process may have made after a recorded one.
const outbid = 1 << 20

// NewRoster begins a stretch, or a process. An earlier process may have proposed any standby, so all
// are awaited at first. The clock makes the number higher than those of its reports.
func NewRoster(standbys []string, recorded *registry.Confirming, now time.Time) Roster {
	number := uint64(now.UnixMicro())
	if number <= recorded.GetNumber() { // a clock that is behind still makes it differ from theirs
		number = recorded.GetNumber() + 1 + number%uint64(time.Hour.Microseconds())
	}
	return Roster{
		number:    number,
		listed:    among(recorded.GetStandbys(), standbys),
		owed:      slices.Clone(standbys),
		returning: map[string]uint64{},
	}
}

func among(ids, others []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !slices.Contains(others, id) })
}

// Follow takes a new record of the dataset.
func (r *Roster) Follow(standbys []string, recorded *registry.Confirming) {
	listed := among(r.listed, standbys)
	switch {
	case recorded.GetNumber() == r.number && slices.Equal(listed, recorded.Standbys):
		r.owed = nil
	case recorded.GetNumber() >= r.number:
		// The leader has dropped a standby and added it again, or the list is an earlier process's.
		r.number = recorded.Number + outbid
		r.owed = append(r.owed, recorded.Standbys...)
	}
	if len(listed) < len(r.listed) {
		r.number++
	}
	r.listed = listed
	r.owed = among(r.owed, standbys)
	maps.DeleteFunc(r.returning, func(id string, _ uint64) bool { return !slices.Contains(standbys, id) })
}

// Awaited returns a new slice, in which a standby may be twice.
func (r *Roster) Awaited() []string {
	return slices.Concat(r.listed, r.owed, slices.Sorted(maps.Keys(r.returning)))
}

// Proposal is for the primary's report.
func (r *Roster) Proposal() *registry.Confirming {
	return &registry.Confirming{Number: r.number, Standbys: slices.Clone(r.listed)}
}

// Excuse stops waiting for a standby as soon as the registry allows. It says whether that is news.
func (r *Roster) Excuse(id string) bool {
	_, wasReturning := r.returning[id]
	delete(r.returning, id)
	i := slices.Index(r.listed, id)
	if i < 0 {
		return wasReturning
	}
	r.number++
	r.listed = slices.Delete(r.listed, i, i+1)
	r.owed = append(r.owed, id)
	return true
}

// Await has a request and all later ones wait for a standby. It returns false if they would anyway.
func (r *Roster) Await(id string, request uint64) bool {
	if _, is := r.returning[id]; is || slices.Contains(r.listed, id) {
		return false
	}
	r.returning[id] = request
	return true
}

// Reached notes that a standby has the writes of a request. It says whether that has listed it.
func (r *Roster) Reached(id string, request uint64) bool {
	if first, is := r.returning[id]; !is || request < first {
		return false
	}
	delete(r.returning, id)
	r.number++
	r.listed = append(r.listed, id)
	return true
}
