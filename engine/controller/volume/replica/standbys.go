package replica

import (
	"fmt"
	"slices"
	"time"
)

// standbys keeps enough standbys ready: it adds new ones, and retires those that are replaced.
type standbys struct{ *decider }

func (k *decider) standbys() standbys { return standbys{k} }

// goneAfter lets the copy service of a live standby restart before a whole new copy begins.
const goneAfter = 3 * time.Second

// keepCopies adds and drops standbys.
func (k standbys) keepCopies() {
	wanted := int(k.d.Copies) - 1
	if k.d.Started { // so no standby has data that the record denies
		k.addStandbys(wanted)
	}
	primary := k.current(k.d.Primary)
	sound := k.machine(k.d.Primary).Ready && primary.GetLive() != nil && primary.Damage == ""
	if sound && k.d.Successor == "" && k.d.Unready[k.d.Primary] == "" {
		k.dropStandbys(max(wanted, 0))
	}
}

// addStandbys adds one for each that is missing, or is to be replaced.
func (k standbys) addStandbys(wanted int) {
	// Units that can't run on the primary don't wait for a standby to recover.
	urgent := k.d.Unready[k.d.Primary] != "" && k.Fits[k.d.Primary].Misfit != "" && k.d.Successor == ""
	lostLast := k.hasLostLastStandby()
	var counted, flawed, shared int
	for _, id := range k.d.Standbys {
		f := k.flaw(id)
		m := k.Cluster.Machine(id)
		stays := m.Ready && !m.Leaving
		mayBeShared := f.why == "" || f.shared
		switch {
		case m.Drained: // dead or alive, it will not be a standby for long
		case lostLast && stays && mayBeShared:
			shared++
		case lostLast && m.Silent < ReplaceAfter:
			k.decideAgainIn(ReplaceAfter - m.Silent)
			flawed++
		case !m.Ready:
			k.decideAgainIn(ReplaceAfter - m.Silent)
			if m.Silent < ReplaceAfter && !urgent {
				counted++
			}
		case f.why == "", !k.hasLasted(Condition{id, f.kind}, f.replaceAfter) && !urgent:
			counted++
		case f.shared:
			shared++
		default:
			flawed++
		}
	}
	// One more machine shows whether a flaw is shared. Trying all would fill their pools.
	for ; counted < wanted && counted+shared <= wanted; counted++ {
		id := k.nextStandby()
		if id == "" {
			break
		}
		k.enlist(id)
	}
	if has := counted + flawed + shared; has < wanted {
		k.d.Waits = fmt.Sprintf("it has %d of %d copies: no other machine can run its units", has+1, k.d.Copies)
	}
}

// nextStandby returns the machine for one more copy; empty: none fits.
func (k standbys) nextStandby() string {
	mayReturn := func(id string) bool {
		isRetiring := slices.Contains(k.d.Retiring, id) && slices.Contains(k.d.Dropped, id)
		return isRetiring || k.keepsOnlySnapshots(id)
	}
	return k.Cluster.Standby(slices.DeleteFunc(k.d.Machines(), mayReturn))
}

// hasLostLastStandby says that answers wait for the dataset, and that no standby can serve them. A
// new copy then begins at once, and is dropped if an old standby catches up first.
func (k standbys) hasLostLastStandby() bool {
	remains := func(id string) bool {
		if k.pausesWrites(id) || k.machine(id).Lost {
			return false
		}
		return !k.isGone(id) || !k.hasLasted(Condition{id, "gone"}, goneAfter)
	}
	return len(k.d.ConfirmsFor) > 0 && !slices.ContainsFunc(k.d.Standbys, remains)
}

// pausesWrites says that a standby is about to go down, for which confirm=always needs another.
func (k standbys) pausesWrites(id string) bool { return k.d.ConfirmsAlways && k.machine(id).Leaving }

// dropStandbys drops those that others have replaced. A drained one gives way to any whole copy that
// is in sync, and the rest only to ready ones.
func (k standbys) dropStandbys(wanted int) {
	whole := slices.DeleteFunc(slices.Clone(k.d.Standbys), func(id string) bool {
		intact := k.Reports[id].HasData() && k.Reports[id].GetDamage() == "" // the primary is late to learn of a lost disk
		isGoing := k.machine(id).Drained || k.isGone(id) || k.pausesWrites(id)
		return !intact || !k.inSync(id) || isGoing
	})
	ready := slices.DeleteFunc(slices.Clone(whole), func(id string) bool { return k.flaw(id).why != "" })
	for _, id := range slices.Clone(k.d.Standbys) {
		if wanted == 0 && k.Reports[k.d.Primary].GetUnverified() && k.Reports[id].HasData() {
			continue // it may be the only undamaged copy
		}
		if slices.Contains(k.d.Witnesses, id) {
			continue
		}
		replaced := len(ready) >= wanted && !slices.Contains(ready[:wanted], id)
		isSurplus := replaced || len(whole) >= wanted && k.machine(id).Drained
		if isSurplus && k.mayRetire(id) {
			k.retire(id)
		}
	}
}
