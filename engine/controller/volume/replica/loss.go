package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// lossLimit estimates which writes a failover would lose, and compares that with MaxLoss=.
type lossLimit struct{ *decider }

func (k *decider) lossLimit() lossLimit { return lossLimit{k} }

func (k lossLimit) maxLoss() time.Duration { return time.Duration(k.d.MaxLossMs) * time.Millisecond }

// noteSilence records, as an election begins, until when the primary may have written.
func (k lossLimit) noteSilence(primary Machine) {
	k.d.Unfenced = primary.Unfenced
	if primary.Unattended {
		return
	}
	k.d.SilentMs = primary.Silent.Milliseconds()
	if !primary.Unfenced && primary.FencesWithin > 0 {
		k.d.StoppedMs = max(primary.Silent-primary.FencesWithin, 0).Milliseconds()
	}
}

// quietMs returns for how long before the election the primary had surely not written, which is
// negative if a promise outlasted that moment, and for how long nobody had heard it.
func (k lossLimit) quietMs() (stopped, silent int64) {
	stopped, silent = k.d.StoppedMs, k.d.SilentMs
	if k.Cluster.Machine(k.d.Primary).Ready { // it has stopped for another reason than its lease
		return stopped, silent
	}
	for _, id := range k.d.Standbys {
		if unheard := k.current(id).GetUnheardMs(); unheard > 0 {
			stopped, silent = min(stopped, unheard-registry.PromiseLasts.Milliseconds()), min(silent, unheard)
		}
	}
	return stopped, silent
}

// lossMs is the longest time whose writes a copy can lack: from when it was last current until the
// primary had surely stopped. It returns false if the copy's age is not known.
func (k lossLimit) lossMs(r *registry.DatasetReplica) (int64, bool) {
	stopped, _ := k.quietMs()
	return max(r.BehindMs-stopped, 0), r.BehindMs > 0
}

// withinLimit says whether a copy lacks less than MaxLoss=.
func (k lossLimit) withinLimit(best string) bool {
	r := k.Reports[best]
	switch loss, known := k.lossMs(r); {
	case r.Partial:
		return false
	case known && loss <= k.d.MaxLossMs:
		return true
	case k.d.Unfenced || k.machine(k.d.Primary).Unattended: // it may have written long after its last report
		return false
	case r.Restarted: // its age may include a blackout, in which nobody wrote
		return !r.Overdue && k.wasInSync(r)
	}
	_, silent := k.quietMs()
	silent += k.stalls().hungMs(best)
	return r.BehindMs-silent <= k.d.MaxLossMs && k.wasInSync(r) // or the primary's service has hung
}

// wasInSync says whether the primary's last report vouches for a copy. That is the newest of those
// that have answered, so any of them may be on the list, unless its disk was set back since.
func (k lossLimit) wasInSync(best *registry.DatasetReplica) bool {
	last := k.Reports[k.d.Primary]
	if last.GetLive() == nil || last.Term.Compare(k.d.Term) >= 0 {
		return false
	}
	return slices.ContainsFunc(last.InSync, k.offersWholeCopy) && position(best).Compare(registry.ParseSnapshotID(last.InSyncFrom)) >= 0
}

// describeLoss names an upper bound, since a primary that is cut off writes on without a lease.
func (k lossLimit) describeLoss(best string) string {
	r := k.Reports[best]
	loss, known := k.lossMs(r)
	switch {
	case r.Partial:
		return "a volume that was added lately is lost"
	case !known:
		return "the writes since its last snapshot are lost"
	}
	_, silent := k.quietMs()
	most, ifOff := loss/1000+1, max(r.BehindMs-silent, 0)/1000+1
	text := fmt.Sprintf("up to %d s of writes are lost", most)
	if ifOff < most {
		text += fmt.Sprintf(" (%d s if %s lost its power)", ifOff, k.machine(k.d.Primary).Name)
	}
	if r.Restarted {
		text += ", all made after " + time.UnixMilli(r.CurrentUnixMs).UTC().Format("2006-01-02 15:04:05 MST")
	}
	return text
}
