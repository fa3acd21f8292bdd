package evidence

import (
	"fmt"
	"net/netip"
)

// Visits are the visitors' requests of one route. Reads and writes are apart, since the many reads would hide
// a version that fails all writes.
type Visits struct {
	Reads  Comparison `json:"reads,omitzero"`
	Writes Comparison `json:"writes,omitzero"`
	// Unready is how many failures of the watched run are those of a program that is still starting.
	Unready int `json:"unready,omitempty"`
	// Habits are those with a failure on the watched run. Their requests are also in Reads and Writes.
	Habits []Habit `json:"habits,omitempty"`
}

// Comparison is one kind of requests, on both versions.
type Comparison struct {
	Before Tally `json:"before,omitzero"` // on the old version, until the counting began
	Old    Tally `json:"old,omitzero"`    // on the old version, since then
	New    Tally `json:"new,omitzero"`
}

// Habit is the requests of one client with one method and path. Its counting begins with its first failure.
type Habit struct {
	Client  netip.Prefix `json:"client"`
	IsWrite bool         `json:"isWrite,omitempty"`
	// IsProbed says that a probe is the same request, apart from its headers.
	IsProbed bool `json:"isProbed,omitempty"`
	Comparison
	// Repeated are those of New that have worked on the old version, byte for byte.
	Repeated Tally `json:"repeated,omitzero"`
	// Others are the requests of other clients with the same method and path, on the watched run.
	Others Tally `json:"others,omitzero"`
}

// Of returns the reads or the writes.
func (v *Visits) Of(isWrite bool) *Comparison {
	if isWrite {
		return &v.Writes
	}
	return &v.Reads
}

func (v Visits) areAllOld() bool {
	all := v.Reads.plus(v.Writes)
	return all.Old.Total > 0 && all.New.Total == 0
}

func (v *Visits) merge(other Visits) {
	v.Reads = v.Reads.plus(other.Reads)
	v.Writes = v.Writes.plus(other.Writes)
	v.Unready += other.Unready
	v.Habits = append(v.Habits, other.Habits...)
}

func (c Comparison) plus(other Comparison) Comparison {
	return Comparison{c.Before.plus(other.Before), c.Old.plus(other.Old), c.New.plus(other.New)}
}

// visited is what the visitors of one route show.
type visited int

const (
	served visited = iota
	// suspected says that the requests of one client have begun to fail. It may have changed them.
	suspected
	harmed
)

// clientsMin is how many clients must have failures before the kind of their requests no longer matters.
const clientsMin = 3

// finding is a result with its evidence.
type finding struct {
	result        visited
	what          string
	oldWorks      bool // such requests have succeeded on the old version meanwhile
	mayBeStarting bool
}

func (f finding) or(other finding) finding {
	if other.result > f.result {
		return other
	}
	return f
}

// compareVisits returns the worst finding. With blamesShared, the old version's present failures are no excuse.
func (r Route) compareVisits(blamesShared bool) (worst finding) {
	mayBeStarting := 2*r.Visits.Unready > r.Visits.Reads.New.Failed+r.Visits.Writes.New.Failed
	note := func(result visited, isWrite bool, c Comparison) {
		isShared := c.New.isSharedBy(c.Old)
		if result > worst.result && (blamesShared || !isShared) {
			worst = finding{result, r.describeVisits(isWrite, c), c.Old.Total > 0 && !isShared, mayBeStarting}
		}
	}
	for _, isWrite := range []bool{false, true} {
		if r.Visits.harmsMany(isWrite) {
			note(harmed, isWrite, *r.Visits.Of(isWrite))
		}
	}
	for _, h := range r.Visits.Habits {
		if isLeftToProbes := h.IsProbed && r.New.Total() > 0; !isLeftToProbes {
			note(h.judge(), h.IsWrite, h.Comparison)
		}
	}
	return worst
}

// harmsMany compares all requests of a kind, except those that have always failed, and those of the client
// with the most failures.
func (v Visits) harmsMany(isWrite bool) bool {
	byClient := map[netip.Prefix]Tally{}
	c := v.Of(isWrite)
	rest := c.New
	var worst Tally
	for _, h := range v.Habits {
		if h.IsWrite != isWrite {
			continue
		}
		if h.Before.MostlyFails() {
			rest = rest.without(h.New)
			continue
		}
		byClient[h.Client] = byClient[h.Client].plus(h.New)
		if byClient[h.Client].Failed > worst.Failed {
			worst = byClient[h.Client]
		}
	}
	return len(byClient) >= clientsMin && !c.New.hasRecovered() && rest.without(worst).isWorse(c.reference(), certain)
}

// reference is the rate to compare with. A site may have had no visitors before the change.
func (c Comparison) reference() Tally {
	if c.Old.rate() <= c.Before.rate() || c.Before.Total == 0 {
		return c.Before.plus(c.Old)
	}
	return c.Before
}

// judge is for the requests of one client, which fail a version only if they can't be bad requests: the very
// same ones have worked before, or further ones work on the old version.
func (h Habit) judge() visited {
	was := h.reference()
	switch {
	case h.New.hasRecovered(), !h.New.isWorse(was, certain), h.New.isWorse(h.Others, likely):
		return served
	case h.Repeated.isWorse(was, certain), h.New.isWorse(h.Old, likely):
		return harmed
	}
	return suspected
}

func (r Route) describeVisits(isWrite bool, c Comparison) string {
	kind := "reads"
	if isWrite {
		kind = "writes"
	}
	was := c.reference()
	return fmt.Sprintf("%s fails %d of %d visitors' %s, and the previous version failed %d of %d",
		r.Name, c.New.Failed, c.New.Total, kind, was.Failed, was.Total)
}
