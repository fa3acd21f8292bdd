package replica

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// confirmations follows which standbys have all writes that the ingress has confirmed, and says
// whether a replica can prove that in an election.
type confirmations struct{ *decider }

func (k *decider) confirmations() confirmations { return confirmations{k} }

// unroutedMax is how long a stretch outlasts its routes. A dataset has none while its unit is
// renamed, and answers may be waiting then.
const unroutedMax = 40 * time.Second

// noteConfirming follows the primary's boot, and its list of the standbys that have all confirmed writes.
func (k confirmations) noteConfirming() {
	if len(k.d.ConfirmsFor) == 0 && (k.d.Confirming == nil || k.hasLasted(Condition{Kind: "unrouted"}, unroutedMax)) {
		k.d.Stretch, k.d.StretchBoot, k.d.Confirming = 0, "", nil
		k.d.Witnesses = nil
		k.d.ConfirmsAlways = false
		k.d.ConfirmsImplied = false
		k.d.GoesAlone = false
		return
	}
	k.noteAlone()
	if k.d.Confirming == nil { // nothing is confirmed yet
		k.d.Confirming = &registry.Confirming{Standbys: slices.Clone(k.Reports[k.d.Primary].GetInSync())}
	}
	r := k.current(k.d.Primary)
	if r == nil || k.d.InElection() {
		return
	}
	if r.Boot != k.d.StretchBoot || r.Boot == "" {
		k.callWitnesses()
		k.beginStretch(r.Boot)
	}
	k.dismissWitnesses(r)
	if r.Confirming.GetNumber() > k.d.Confirming.Number && !k.awaitsWitness() {
		k.d.Confirming = &registry.Confirming{Number: r.Confirming.Number, Standbys: slices.Clone(r.Confirming.Standbys)}
	}
}

// beginStretch fails the answers of all requests that have begun. The clock keeps the number above
// those that a restored or deleted record has had. Without the primary's boot, nothing is confirmed.
func (k confirmations) beginStretch(boot string) {
	k.d.Stretch, k.d.StretchBoot = max(k.d.Stretch+1, uint64(k.Now.UnixMilli())), boot
	if boot == "" {
		k.d.Stretch = 0
	}
}

// passStretch is called before a member becomes the primary.
func (k confirmations) passStretch(to string) {
	c, report := k.d.Confirming, k.Reports[to]
	if c == nil {
		return
	}
	goesOn := to == k.d.Primary && report.GetLive() != nil && k.setBack() == nil
	if k.d.AcceptLoss && !goesOn && !k.hasProof(to) { // the listed standbys may have another branch
		c.Standbys = nil
	}
	if !goesOn && k.d.InElection() { // no later standby has the writes of the former primary's lapse
		k.d.LapseUnixMs = 0
	}
	if !goesOn || k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING {
		k.d.Witnesses = nil
	}
	switch {
	case k.d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER:
		k.d.StretchBoot, c.Standbys = report.GetBoot(), append(c.Standbys, k.d.Primary)
	case k.d.Phase == registry.DatasetPhase_DATASET_RECOVERING, k.d.Rescue.GetReady():
		k.beginStretch(report.GetBoot())
		c.Standbys = nil
	case !goesOn:
		k.beginStretch(report.GetBoot())
	}
}

// trimConfirming takes machines off the list that are no standbys, and so are not waited for.
func (k confirmations) trimConfirming() {
	if c := k.d.Confirming; c != nil {
		c.Standbys = slices.DeleteFunc(c.Standbys, func(id string) bool { return !slices.Contains(k.d.Standbys, id) })
	}
}
