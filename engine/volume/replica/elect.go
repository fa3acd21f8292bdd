package replica

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// position is how new a machine's data is. A writable copy is newer than all snapshots of its term.
func position(r *registry.DatasetCopy) registry.SnapshotID {
	newest := registry.ParseSnapshotID(r.GetNewest())
	if live := r.GetLive(); live != nil && live.Compare(newest.Term()) >= 0 {
		return registry.SnapshotID{Epoch: live.Epoch, Count: live.Count, Sequence: math.MaxUint64}
	}
	return newest
}

// elect promotes the newest copy, once it is certain which that is.
func (k *decider) elect() {
	k.addReported()
	best, absent := "", ""
	for _, id := range k.d.Members() {
		switch m, r := k.machine(id), k.current(id); {
		case m.Removed:
		case !m.Ready:
			if absent == "" || !m.Fenced {
				absent = id
			}
		case r == nil:
			k.d.Waits = m.Name + " has not reported its copy yet"
			if !k.d.AcceptLoss || id == k.d.Holder || k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING {
				return // it may be writing
			}
			absent = cmp.Or(absent, id)
		case r.HasData() && (best == "" || position(r).Compare(position(k.Reports[best])) > 0):
			best = id
		}
	}
	if k.d.Waits = k.obstacle(best, absent); k.d.Waits != "" {
		return
	}
	if best == "" { // there never was data, or an operator has given it up
		k.Decision.Dataset = nil
		return
	}
	origin := k.Reports[best].Newest
	if k.Reports[best].Live == nil {
		k.Event = fmt.Sprintf("the copy on %s takes over from %s; %s", k.machine(best).Name, k.machine(k.d.Holder).Name, k.describeLoss(best))
	} else if best == k.d.Holder {
		origin = k.d.Origin
	}
	recovering := k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING
	if k.promote(best, origin); recovering { // standbys that the record doesn't know go, unless they are chosen again
		k.keepCopies()
		k.d.Dropped = append(k.d.Dropped, slices.DeleteFunc(k.strangers(), func(id string) bool { return slices.Contains(k.d.Dropped, id) })...)
	}
}

// strangers are the machines that report data, and are not members.
func (k *decider) strangers() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.Reports)), func(id string) bool {
		return !k.Reports[id].HasData() || k.machine(id).Removed || slices.Contains(k.d.Members(), id)
	})
}

// addReported adds the machines that members know, and a restored record doesn't. Any machine can
// claim to have a copy, so the others count only once an operator has agreed.
func (k *decider) addReported() {
	if k.d.Phase != registry.DatasetPhase_DATASET_RECOVERING {
		return
	}
	add := func(id string) {
		if id != "" && !k.machine(id).Removed && !slices.Contains(k.d.Members(), id) {
			k.d.Standbys, k.d.Dropped = append(k.d.Standbys, id), without(k.d.Dropped, id)
		}
	}
	if k.d.AcceptLoss {
		for _, id := range k.strangers() {
			add(id)
		}
	}
	for i := 0; i < len(k.d.Members()); i++ {
		if r := k.Reports[k.d.Members()[i]]; r.HasData() {
			add(r.Holder)
			for _, id := range r.Standbys {
				add(id)
			}
		}
	}
}

// doubt says why a restored record's members may lack the newest copy; empty: nothing suggests that.
func (k *decider) doubt(best string) string {
	for _, id := range k.strangers() {
		if best == "" || k.Reports[id].HolderTerm.Compare(k.Reports[best].HolderTerm) > 0 {
			return k.machine(id).Name + " reports a newer copy that the restored registry doesn't know; to use the newest copy"
		}
	}
	// A later holder has its data from the last known one, or from a standby that this had noted.
	last := k.Reports[best].GetHolder()
	for _, id := range append([]string{last}, k.Reports[last].GetStandbys()...) {
		switch m, r := k.machine(id), k.current(id); {
		case id == "":
		case m.Removed:
			return m.Name + " had a copy, and is not in the restored registry; bring it back, or go on without it"
		case r != nil && r.HolderTerm == nil:
			return m.Name + " no longer has its copy, so a machine that the restored registry doesn't know may have a newer one; wait until all are back, or go on"
		}
	}
	return ""
}

// obstacle says why the best copy can't be promoted; empty: it can. absent is a member that does
// not answer, if possible one that may still be writing.
func (k *decider) obstacle(best, absent string) string {
	holder, gone := k.machine(k.d.Holder), k.machine(absent)
	recovering := k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING
	promote := "clusterctl volume promote " + k.d.Volumes[0]
	switch {
	case recovering && !k.d.AcceptLoss && k.doubt(best) != "":
		return k.doubt(best) + ": " + promote
	case best == "" && absent != "":
		return "no reachable machine has a complete copy; " + gone.Name + " must return"
	case best == "" && k.d.Started && !k.d.AcceptLoss:
		return "no machine has a copy; if the pool of " + holder.Name + " can't be brought back, begin with empty volumes: " + promote
	case best == "":
		return ""
	case recovering && absent != "" && !gone.Fenced:
		return "the registry was restored, and " + gone.Name + " may be writing to a newer copy; once that machine is off, confirm it: clusterctl machine confirm-dead " + gone.Name
	case recovering && absent != "" && !k.d.AcceptLoss:
		return "the registry was restored, and " + gone.Name + " may have a newer copy; to go on without it: " + promote
	case recovering || best == k.d.Holder:
		return ""
	case !holder.Ready && !holder.Fenced && !holder.Removed:
		return holder.Name + " may be writing to it again"
	case k.d.AcceptLoss || k.withinLimit(best):
		return ""
	}
	return fmt.Sprintf("the copy on %s may be further behind than MaxLoss=%v; wait for %s, or accept that %s: %s",
		k.machine(best).Name, k.maxLoss(), holder.Name, k.describeLoss(best), promote)
}

func (k *decider) maxLoss() time.Duration { return time.Duration(k.d.MaxLossMs) * time.Millisecond }

// withinLimit says whether a copy lacks less than MaxLoss=. It is the newest of those that have
// answered, so any of them can vouch for it.
func (k *decider) withinLimit(best string) bool {
	behind := k.Reports[best].BehindMs
	if k.Reports[best].Partial || behind-k.d.SilentMs > k.d.MaxLossMs { // the holder's service may have hung
		return false
	}
	last := k.Reports[k.d.Holder]
	trusted := !k.machine(k.d.Holder).Unattended && last.GetLive() != nil && last.Term.Compare(k.d.Term) < 0
	vouches := func(id string) bool { return k.machine(id).Ready && k.current(id).GetComplete() }
	if trusted && slices.ContainsFunc(last.InSync, vouches) {
		return true
	}
	return behind > 0 && behind <= k.d.MaxLossMs
}

// describeLoss counts until the holder's lease expired: nobody knows when it wrote last.
func (k *decider) describeLoss(best string) string {
	behind := k.Reports[best].BehindMs
	if k.Reports[best].Partial {
		return "a volume that was added lately is lost"
	}
	if behind == 0 {
		return "the writes since its last snapshot are lost"
	}
	text := fmt.Sprintf("up to %d s of writes are lost", max(behind-k.d.SilentMs, 0)/1000+1)
	if k.d.SilentMs > 0 {
		text += ", and any made after the lease expired"
	}
	return text
}
