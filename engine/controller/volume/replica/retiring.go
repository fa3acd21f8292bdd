package replica

import "slices"

// A surplus standby may have a snapshot that the remaining standbys lack, and the primary may die
// before it has sent them that snapshot. So a standby is dropped in two steps:
//
//  1. It retires: it gets no more rounds, but keeps its copy, and returns for an election.
//  2. The primary reports that another standby has caught up with it. Then it deletes its copy.

// retire is the first step.
func (k standbys) retire(id string) {
	k.d.Standbys = without(k.d.Standbys, id)
	k.d.Dropped = append(k.d.Dropped, id)
	k.d.Retiring = append(k.d.Retiring, id)
	delete(k.d.Unready, id)
}

// mayRetire says that a surplus standby is not needed for a failover, as far as the primary has reported.
func (k standbys) mayRetire(id string) bool {
	// The report is about an earlier retirement, and would end this one at once.
	isOutdated := slices.Contains(k.current(k.d.Primary).GetOvertaken(), id)
	return !isOutdated && !k.isLastCloser(id)
}

// isLastCloser says that no other standby could end the primary's lease yet, so that a failover
// without this one would need an operator.
func (k standbys) isLastCloser(id string) bool {
	g := k.d.PrimaryGrant()
	remains := func(closer string) bool { return closer != id && slices.Contains(k.d.Standbys, closer) }
	isNeeded := k.d.Copies > 1 && slices.Contains(k.grants().fitGrantors(), id)
	return isNeeded && slices.Contains(g.GetClosers(), id) && !slices.ContainsFunc(g.Closers, remains)
}

// endRetirements is the second step. It also forgets machines that are standbys again, or removed.
func (k standbys) endRetirements() {
	k.d.Retiring = slices.DeleteFunc(k.d.Retiring, func(id string) bool {
		isSpare := k.d.Copies < 2 || slices.Contains(k.current(k.d.Primary).GetOvertaken(), id)
		return isSpare && !k.d.InElection() || !slices.Contains(k.d.Dropped, id)
	})
}

// recallRetiring makes standbys of the retiring machines that have answered in an election. It
// returns a live machine whose answer is still worth waiting for; empty: there is none.
func (k election) recallRetiring() (awaited string) {
	for _, id := range k.d.Retiring {
		switch {
		case !slices.Contains(k.d.Dropped, id):
		case k.offersWholeCopy(id):
			k.enlist(id)
		case !k.machine(id).Ready, k.current(id) != nil, !k.Reports[id].HasData():
		case !k.hasLasted(awaitedReport(id), brokenAfter): // with a full or hung disk, it never reports
			awaited = id
		}
	}
	return awaited
}
