package steps

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// Dataset is replicated volumes of the set. Any job may write to them, as through a database.
type Dataset struct {
	Name         string
	Volume       string // one of them, for messages
	Term         uint64 // its count
	Primary      string
	Boot         string // of the primary; empty: not known
	Held         bool   // its primary is not dead, and there is no election
	Next, Passed uint64 // numbers of barriers
}

// continues says that the dataset has lost no write since it was seen. A hand-over takes one term,
// and an election two.
func (d Dataset) continues(seen *registry.JobDataset) bool {
	knowsBoots := d.Boot != "" && seen.Boot != ""
	rebooted := knowsBoots && d.Primary == seen.Primary && d.Boot != seen.Boot
	elected := d.Term != seen.Term && d.Term != seen.Term+1
	return d.Held && !rebooted && !elected
}

// succeeded says that a job has done its work. One with RemainAfterExit= is well then.
func (m *Member) succeeded() bool {
	return (m.State == Done || m.State == Healthy && m.NeverFinishes) && m.Record.Target == registry.Target_LAUNCHED
}

// awaitsRecord says that a job's machine has reported its success, and that its record is about to.
func (m *Member) awaitsRecord() bool {
	return m.succeeded() && !m.NeverFinishes && !registry.IsFinished(m.Record)
}

// judgeWork holds a job back until its work is durable. It returns false if the work is no concern now.
func (p *pass) judgeWork(s *Step, m *Member) (progress, bool) {
	work := m.Record.Release.Work
	if work == nil {
		return passed, false
	}
	next := p.nextWork(m, p.now)
	lost := next.GetLost() != ""
	switch {
	case !proto.Equal(next, work), lost && registry.IsFinished(m.Record) && m.Record.Failure == "":
		p.Writes = append(p.Writes, Write{Track, m, s})
		return working, true
	case lost && m.awaitsRecord(): // or the record would say afterwards that it has succeeded
		return working, true
	case lost && (m.succeeded() || m.State == Failed):
		return p.fail(s, m, work.Lost), true
	case m.succeeded() && len(work.Datasets) > 0:
		p.over(m.Since, p.jobTimeout())
		return working, true
	}
	return passed, false
}

func (r *Release) jobTimeout() time.Duration { return time.Duration(r.JobTimeoutMs) * time.Millisecond }

// startOfJob is when the time of --job-timeout begins.
func (r *Release) startOfJob(m *Member) time.Time {
	return time.UnixMilli(max(m.Record.ChangedUnixMs, r.SubmittedUnixMs))
}

// nextWork follows the datasets while a job runs, and takes a barrier of each when it has succeeded.
// It returns nil once all have passed.
func (r *Release) nextWork(m *Member, now time.Time) *registry.JobWork {
	work := m.Record.GetRelease().GetWork()
	sameRun := work.GetGeneration() == m.Record.Generation
	hasEnded := sameRun && (work.GetLost() != "" || m.State == Failed)
	hasNoData := len(r.Datasets)+len(work.GetDatasets()) == 0
	if work == nil || hasEnded || hasNoData {
		return work
	}
	// The volumes of a dataset that is gone may have joined another one after that had passed its barrier.
	merged := slices.ContainsFunc(work.Datasets, func(seen *registry.JobDataset) bool {
		return !slices.ContainsFunc(r.Datasets, func(d Dataset) bool { return d.Name == seen.Name })
	})
	next, awaited := &registry.JobWork{Generation: m.Record.Generation}, ""
	for _, d := range r.Datasets {
		seen := seenAs(work, d.Name)
		if seen == nil && !d.Held {
			continue // the job can't have written to it
		}
		if seen != nil && !d.continues(seen) {
			return lostWork(m, "volume "+d.Volume+" lost its primary before the job's work was durable")
		}
		is := &registry.JobDataset{Name: d.Name, Term: d.Term, Primary: d.Primary, Boot: cmp.Or(d.Boot, seen.GetBoot())}
		if m.succeeded() {
			if is.Barrier = d.Next; sameRun && !merged {
				is.Barrier = cmp.Or(seen.GetBarrier(), d.Next)
			}
		}
		if d.Passed < is.Barrier {
			awaited = d.Volume
		}
		next.Datasets = append(next.Datasets, is)
	}
	switch {
	case !m.succeeded() || len(next.Datasets) == 0:
	case awaited == "":
		return nil
	case now.Sub(m.Since) >= r.jobTimeout() && proto.Equal(next, work):
		return lostWork(m, fmt.Sprintf("volume %s has not made the job's work durable within %v (--job-timeout)", awaited, r.jobTimeout()))
	}
	return next
}

func seenAs(work *registry.JobWork, dataset string) *registry.JobDataset {
	if i := slices.IndexFunc(work.Datasets, func(d *registry.JobDataset) bool { return d.Name == dataset }); i >= 0 {
		return work.Datasets[i]
	}
	return nil
}

func lostWork(m *Member, why string) *registry.JobWork {
	return &registry.JobWork{Generation: m.Record.Generation, Lost: why + "; the next apply runs the job again"}
}

// tracked returns the record with what is known of its work. A job whose work may be lost has failed.
func (c change) tracked() *registry.Unit {
	next := proto.CloneOf(c.Record)
	next.Release.Work = c.nextWork(c.Member, c.now)
	if registry.IsFinished(next) {
		next.Failure = cmp.Or(next.Failure, next.Release.Work.GetLost())
	}
	return next
}

// firstWork is the work of a unit that has just been given the record next; nil: it has none.
func (c change) firstWork(next *registry.Unit) *registry.JobWork {
	runs := next.Generation != c.Record.GetGeneration() && !registry.IsFinished(next)
	switch {
	case next.Target != registry.Target_LAUNCHED:
	case !c.files.IsJob(c.Name, next.File) && !c.files.Remains(c.Name, next.File):
	case runs:
		return &registry.JobWork{Generation: next.Generation}
	case c.Inherited && c.files.Alike(c.Record.GetFile(), next.File):
		return c.Record.GetRelease().GetWork() // the superseded release was waiting for it
	}
	return nil
}

// abandonWork fails a job that keeps its run as the release goes back, if nobody knows that its work is durable.
// It returns the work that says so, if the record can't.
func (c change) abandonWork(next *registry.Unit) *registry.JobWork {
	work := c.Record.GetRelease().GetWork()
	if len(work.GetDatasets()) > 0 {
		work = lostWork(c.Member, "its release failed before the job's work was durable")
	}
	switch {
	case work.GetLost() == "" || work.Generation != next.Generation:
	case registry.IsFinished(next):
		next.Failure = cmp.Or(next.Failure, work.Lost)
	case c.NeverFinishes:
		return work
	}
	return nil
}

func hasLostWork(u *registry.Unit) bool {
	work := u.GetRelease().GetWork()
	return work.GetLost() != "" && work.Generation == u.Generation
}
