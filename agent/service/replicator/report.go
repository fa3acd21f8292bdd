package replicator

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

// report describes the copy, and says whether nothing of it is on the disk.
func (d *dataset) report() (_ replica.Report, empty bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &registry.DatasetReplica{}
	if d.loaded {
		r = proto.CloneOf(d.state)
		r.Complete = len(d.snapshots) > 0
		r.Kept = d.keptNow()
		r.Newest = ""
	}
	if !d.hasLive {
		r.Live = nil
	}
	r.OnlyHistory = !r.HasData() && d.hasHistory()
	if err := cmp.Or(d.failed, d.replicator.problem(), d.history.problem()); err != nil {
		r.Problem = err.Error()
	}
	if d.order.InElection() {
		r.Newest = d.newest().String()
		r.Partial = r.Complete && !d.hasLive && slices.ContainsFunc(d.order.Volumes, func(v string) bool {
			return !exists(filepath.Join(d.path(d.newest()), v))
		})
	}
	r.Backup = d.backups.report(d.order)
	if d.serves {
		d.sender.reportStandbys(r)
		d.historySender.reportFollowers(r)
		r.Holds = d.holds.report
	}
	d.scrubber.reportScrub(r)
	d.joins.reportJoins(r)
	d.confirmer.reportBarrier(r)
	d.confirmer.reportConfirmations(r)
	d.reportLine(r)
	d.reportAge(r)
	d.reportSpace(r)
	d.reportShare(r)
	d.reportFlush(r)
	d.reportLeftOut(r)
	d.reportBroken(r)
	d.confirmer.reportStall(r)
	d.reportPromise(r)
	if d.isPrimary(d.order) {
		r.GrantNumber = d.granted.publishedNumber()
	}
	report := replica.Report{
		Record:      registry.Encode(r),
		Attempt:     d.order.attempt,
		Serves:      d.serves && r.SetBack == nil,
		InSyncUntil: d.inSyncUntil(r.InSync),
	}
	if r.HearsPrimary {
		report.InSyncUntil = vouchesUntil()
	}
	report.CanHold = true
	report.Starters = d.holds.starters
	report.Blockers = d.blockers()
	report.JoinBlockers = d.joins.blockers
	return report, d.loaded && !r.HasData() && len(r.Kept) == 0 && !r.OnlyHistory
}

// blockers returns the units whose containers have kept the last order from being carried out.
func (d *dataset) blockers() []string {
	var inUse *inUseError
	if errors.As(d.failed, &inUse) {
		return inUse.units
	}
	return nil
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
