package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	auditKeys      = 2000             // known keys that are compared at once
	auditPause     = 20               // the pause after a look is at least this many times as long as the look
	auditWatchWait = 30 * time.Second // how long a watch may take to deliver what a look has already seen
	auditAskAgain  = 10 * time.Second // how often that watch is asked for progress meanwhile
	auditLogged    = 10               // differences of one look that are logged one by one
)

// audit compares what a follower has delivered with the registry, a little at a
// time. It finds nothing if the watch works; it is there for a watch that
// doesn't.
type audit struct {
	*follower
	timer       *time.Timer
	span        int         // which one is looked at
	from        string      // the key to start from
	comparisons int         // of this round
	round       int         // looks of the last round, at first by estimate
	now         *comparison // nil while there is none
	touched     map[string]bool
}

// comparison is one comparison. Keys delivered since it began are left out: they are
// known to be changing.
type comparison struct {
	span      *span
	part      Range
	delivered Revision  // the revision of the span when the registry was asked
	deadline  time.Time // for the watch to reach revision
	took      time.Duration
	records   []Record
	revision  Revision // 0 until the registry answered
	err       error
	confirmed bool // this is the second look, with values, after one that found something
}

func newAudit(f *follower) *audit {
	a := &audit{follower: f, timer: time.NewTimer(0), touched: map[string]bool{}}
	a.timer.Stop()
	for _, s := range f.spans {
		a.round += 1 + s.listed/auditKeys
	}
	if len(f.spans) > 0 && f.to.Audit > 0 {
		a.from = f.spans[0].From
		// Everything was just listed, so the first look waits for half a round.
		a.timer.Reset(f.to.Audit/2 + backoff.Random(a.interval()+1))
	}
	return a
}

// interval is the mean time between two looks.
func (a *audit) interval() time.Duration {
	return a.to.Audit / time.Duration(max(a.round, 1))
}

// wait schedules the next look, so that a round of looks takes as long as
// intended. The time is random, so that machines don't all look at once.
func (a *audit) wait(took time.Duration) {
	even := a.interval()
	a.timer.Reset(max(even/2+backoff.Random(even+1), auditPause*took))
}

// due is called when the timer ran out: look, or go on waiting for the watch.
func (a *audit) due(ctx context.Context) {
	if a.now != nil {
		a.awaitWatch(ctx)
		return
	}
	s := a.spans[a.span]
	part, n := Range{From: a.from, To: s.To}, 0
	for key := range s.known(part) {
		if n++; n > auditKeys {
			part.To = key
			break
		}
	}
	a.request(ctx, &comparison{span: s, part: part})
}

// request asks the registry for a part; the answer arrives at receive.
func (a *audit) request(ctx context.Context, l *comparison) {
	clear(a.touched)
	a.timer.Stop()
	a.now = l
	answer := *l
	answer.delivered = l.span.revision
	a.others.Go(func() {
		began := time.Now()
		answer.err = a.store.List(ctx, answer.part, Listing{KeysOnly: !answer.confirmed}, func(p Part) {
			answer.records = append(answer.records, p.Records...)
			answer.revision = p.Revision
		})
		answer.took = time.Since(began)
		a.send(ctx, arrival{comparison: &answer})
	})
}

func (a *audit) touch(s *span, events []Event) {
	if a.now == nil || a.now.span != s {
		return
	}
	for _, e := range events {
		if a.now.part.Contains(e.Key) {
			a.touched[e.Key] = true
		}
	}
}

// receive handles the registry's answer to a look. Its only error is ErrRestored.
func (a *audit) receive(ctx context.Context, l *comparison) error {
	if l.err != nil {
		a.log.Debug("audit of the cluster store postponed", "error", l.err)
		a.now = nil
		a.wait(l.took)
		return nil
	}
	if l.revision < l.delivered {
		return fmt.Errorf("%w: it is at revision %d, after %d", ErrRestored, l.revision, l.delivered)
	}
	a.now = l
	l.deadline = time.Now().Add(auditWatchWait)
	if a.proceed(ctx); a.now == l {
		// Either the watch is behind what the look saw, or nothing changed.
		a.awaitWatch(ctx)
	}
	return nil
}

// awaitWatch asks for progress, until the look's deadline. One request is not enough: etcd ignores
// it while a watch catches up, and the watch's member may be behind the member that was listed.
func (a *audit) awaitWatch(ctx context.Context) {
	if !time.Now().Before(a.now.deadline) {
		a.late(ctx)
		return
	}
	a.timer.Reset(auditAskAgain)
	a.others.Go(func() { _ = a.store.Progress(ctx) })
}

// proceed compares once the watch has delivered everything that the registry had
// at the time of the look.
func (a *audit) proceed(ctx context.Context) {
	l := a.now
	if l == nil || l.revision == 0 || l.span.revision < l.revision {
		return
	}
	a.now = nil
	differ := l.span.diff(Part{Range: l.part, Records: l.records, Revision: l.revision})
	differ = slices.DeleteFunc(differ, func(e Event) bool { return a.touched[e.Key] })
	if len(differ) > 0 && !l.confirmed {
		a.request(ctx, &comparison{span: l.span, part: l.part, confirmed: true})
		return
	}
	if len(differ) > 0 {
		a.repair(l, differ)
	}
	a.next(l)
	a.wait(l.took)
}

// repair delivers what was missed, or was delivered wrongly.
func (a *audit) repair(l *comparison, differ []Event) {
	known := maps.Collect(l.span.known(l.part))
	for i, e := range differ {
		if i == auditLogged {
			a.log.Warn("more of the copy of the cluster store was wrong; corrected, too", "records", len(differ)-auditLogged)
			break
		}
		has, had := e.Modified, known[e.Key]
		if e.Deleted {
			has = 0
		}
		a.log.Warn("the copy of the cluster store was wrong, though it was watched; corrected", "key", e.Key,
			"known_revision", int64(had), "registry_revision", int64(has), "listed_at", int64(l.revision))
	}
	a.deliver(l.span, Changes{Events: differ, Revision: l.span.revision})
}

// next moves on to the keys after a look.
func (a *audit) next(l *comparison) {
	a.comparisons++
	if a.from = l.part.To; l.part.To != l.span.To {
		return
	}
	if a.span++; a.span == len(a.spans) {
		a.span, a.round, a.comparisons = 0, a.comparisons, 0
	}
	a.from = a.spans[a.span].From
}

// late gives up a watch that has not delivered in time what a look has seen.
func (a *audit) late(ctx context.Context) {
	l := a.now
	a.now = nil
	a.log.Warn("a watch of the cluster store is stuck; watching again", "range", l.part.From,
		"told_up_to", int64(l.span.revision), "registry_revision", int64(l.revision))
	l.span.endWatch()
	a.watch(ctx, l.span)
	a.wait(l.took)
}
