package agent

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// gather is how long changes are collected for one round while units of an
// earlier one are being started: systemd reads its directories again after each
// write between two starts.
const gather = 50 * time.Millisecond

// writeMax is how long a unit waits for the files of others: until they are
// here, and until those of its round are written.
const writeMax = 500 * time.Millisecond

// recheckAfter is how long it may take until a name that became free is noticed.
const recheckAfter = 30 * time.Second

// startRound looks at the dirty units now, or shortly if others are busy.
func (a *Agent) startRound(ctx context.Context) {
	if len(a.dirty) == 0 {
		return
	}
	for _, m := range a.units {
		if m.working {
			a.roundBy(time.Now().Add(gather))
			return
		}
	}
	a.round(ctx)
}

// roundBy makes a round begin at that time, if none begins earlier.
func (a *Agent) roundBy(at time.Time) {
	if a.roundAt.IsZero() || at.Before(a.roundAt) {
		a.roundAt = at
		a.later.Reset(time.Until(at))
	}
}

// due takes from the dirty units those to be looked at now. One that is to be
// started stays for a while if files are on their way: it may require another
// one that comes with it. It also stays as long as the cluster may have given this machine up.
func (a *Agent) due() []unit.Name {
	now := time.Now()
	until := a.presence.leaseWatch.holdUntil(now)
	if until.IsZero() && (!a.files.fetching() || !a.heldUntil.IsZero() && !now.Before(a.heldUntil)) {
		a.heldUntil = time.Time{}
		names := slices.Sorted(maps.Keys(a.dirty))
		clear(a.dirty)
		return names
	}
	var names []unit.Name
	for u := range a.dirty {
		if !a.isAboutToStart(u) {
			names = append(names, u)
			delete(a.dirty, u)
		}
	}
	switch {
	case len(a.dirty) == 0:
		a.heldUntil = time.Time{}
	case !until.IsZero():
		a.roundBy(until)
	case a.heldUntil.IsZero():
		a.heldUntil = now.Add(writeMax)
		fallthrough
	default:
		a.roundBy(a.heldUntil)
	}
	slices.Sort(names)
	return names
}

// isAboutToStart says that a unit has a new generation to be launched, and its file is
// at hand; one whose file isn't is looked at, so that it is asked for.
func (a *Agent) isAboutToStart(u unit.Name) bool {
	m := a.units[u]
	if m == nil || m.working || !m.known || m.want == nil || m.want.Target != registry.Target_LAUNCHED {
		return false
	}
	e, _ := a.ledger.get(u)
	return Fresh(*m.want, Observed{File: m.hash, Done: e.Done, Outlived: e.Outlived}) && (m.hash == m.want.File || a.files.content[m.want.File] != nil)
}

// round plans each dirty unit and sets its steps going.
func (a *Agent) round(ctx context.Context) {
	a.roundAt = time.Time{}
	a.later.Stop()
	a.restartDependents()
	held := a.files.fetching() // if files are on their way, those to be started have waited
	names := a.due()
	var unknown []unit.Name
	work := map[unit.Name]*task{}
	for _, u := range names {
		m := a.units[u]
		switch {
		case m == nil || m.working:
			continue // its worker marks it again
		case !m.known:
			unknown = append(unknown, u)
			continue
		case a.dropIfUnused(u, m):
			continue
		}
		if t := a.plan(ctx, u, m); t != nil {
			work[u] = t
		}
		if work[u] == nil {
			exitFinder{a}.check(ctx, u, m)
		}
		a.publish(u, m)
		a.guardTimer(ctx, u)
		a.recheckTaken(ctx, u, m)
	}
	a.observe(ctx, unknown)
	a.fetch(ctx)
	if !held && a.files.fetching() {
		a.postponeStarts(work)
	}
	barrier := newBarrier(len(work))
	for _, u := range slices.Sorted(maps.Keys(work)) {
		a.begin(ctx, a.units[u], work[u], barrier)
	}
	if len(a.files.asked) == 0 {
		clear(a.files.content)
	}
	a.sweep()
}

// postponeStarts puts off the starts among what is to be done: a file that was found missing
// in the same round may be that of a unit they require.
func (a *Agent) postponeStarts(work map[unit.Name]*task) {
	for u := range work {
		if a.isAboutToStart(u) {
			delete(work, u)
			a.dirty[u] = true
		}
	}
	if len(a.dirty) > 0 {
		a.heldUntil = time.Now().Add(writeMax)
		a.roundBy(a.heldUntil)
	}
}

// dropIfUnused drops a unit that is neither wanted nor here.
func (a *Agent) dropIfUnused(u unit.Name, m *managed) bool {
	if _, ours := a.ledger.get(u); m.want != nil || m.broken != "" || ours || a.frozen != "" {
		return false
	}
	if a.ledger.hasWorked(u) != 0 {
		if err := a.ledger.remove(u, 0); err != nil {
			a.Log.Warn("the last run of a unit here was not forgotten", "unit", u, "error", err)
		}
	}
	delete(a.units, u)
	a.Manager.Forget(u)
	a.timers.forget(u)
	timingFiles{a}.forget(u)
	a.reporter.set(u, nil, false)
	return true
}

// recheckTaken looks again, some time later, whether a name that the machine
// has for itself became free. Nothing reports that.
func (a *Agent) recheckTaken(ctx context.Context, u unit.Name, m *managed) {
	if m.want == nil || m.recheck || m.state.Taken == "" && TakenBy(*m.want, a.observed(u, m), u, a.UnitDir) == "" {
		return
	}
	m.recheck = true
	time.AfterFunc(recheckAfter, func() {
		a.post(ctx, func() { m.recheck, m.known, a.dirty[u] = false, m.working, true })
	})
}

// failed notes why a unit's steps can't be done for now.
func (m *managed) failed(err error) {
	m.reason = registry.FailureReason(err.Error())
	delayed := errors.Is(err, fence.ErrNoLease) || errors.Is(err, hook.ErrDelayed)
	if delayed { // as after a boot, or during a move of its volumes: it hasn't begun yet, and has not failed
		m.reason.Kind = registry.KindWait
		m.delay = m.reason
	} else {
		m.tried = m.want.Generation
	}
	// The engine reads a refusal's reason, so nothing may be added to it.
	if unfit, ok := errors.AsType[*Unfit](err); ok {
		m.reason = registry.FailureReason(unfit.Error())
	} else if missing, ok := errors.AsType[*Missing](err); ok {
		m.reason = registry.FailureReason(missing.Error())
	} else if refusal, ok := errors.AsType[*hook.Refusal](err); ok {
		m.reason = registry.FailureReason(refusal.Error())
	}
}

// delayIsOver says that a unit's worker has carried out its generation or started it again, but has
// not returned yet. Reported with that generation, the reason for a delay would read as a failure.
func (m *managed) delayIsOver(e entry) bool {
	if !m.working || m.want == nil {
		return false
	}
	runsAgain := m.reason == m.delay && running(m.state.Active)
	return e.Done == m.want.Generation && (m.doneBefore != e.Done || runsAgain)
}

// publish tells the cluster a unit's state.
func (a *Agent) publish(u unit.Name, m *managed) {
	if !a.verified || a.cluster.foreign || !m.known {
		return
	}
	if !m.working {
		a.presence.fence.saw(u, running(m.state.Active))
	}
	e, ours := a.ledger.get(u)
	v := view{
		want: m.want, has: m.recorded(e, ours, a.Fence != nil), status: m.state.Status, unitDir: a.UnitDir, origin: e.Origin,
		frozen: a.frozen, broken: m.broken, reason: m.reason, tried: m.tried, gone: m.gone, worked: m.worked, health: a.health[u],
	}
	if m.want != nil && m.want.Target == registry.Target_LAUNCHED {
		v.again = e.Again != "" || a.Fence != nil && a.Fence.Revives(u)
	}
	if m.delayIsOver(e) {
		v.reason = registry.Reason{}
	}
	if e.ImagesOf == v.has.File {
		v.images = e.Images
	}
	if v.reason.Text == "" && (m.state.Active != "active" || m.state.Since.Before(e.Failed)) {
		v.reason = registry.ReadReason(e.ReasonKind, "", e.Reason) // systemd has not managed to start it since then
	}
	if o := report(u, v, a.Incarnation); o != nil {
		o.Exited = exitFinder{a}.hasExited(u, m)
		timingFiles{a}.measure(u, m, o, v.status)
		hook.Each(a.hooks, func(h hook.Annotator) { h.Annotate(u, o) })
		// A start is waited for until its end; what happens on the way to it can
		// wait; otherwise the end would wait for its own turn.
		done := m.want == nil || o.Generation == m.want.Generation
		runEnded, rerouted := a.timers.report(u, m, o), a.reportRoute(u, m, o)
		rerouted = podsOf(a).report(u, m, o) || rerouted
		hook.Each(a.hooks, func(h hook.Watcher) { h.Watch(u, m.watchOf(o), o) })
		o.Untried = o.Untried || m.awaitsWatch(o, e)
		if m.pod.isPolled && a.podsDue == nil {
			a.podsDue = time.After(podPollEvery)
		}
		repeats := m.changesUnattended(u) && o.Generation == m.reported
		m.reported = o.Generation
		a.reporter.setThrottled(u, m.changesUnattended(u))
		a.reporter.set(u, o, runEnded || rerouted || done && !m.working && !repeats)
		endedHere := e.Begun == o.Generation && o.Active == "inactive" && o.Reason == ""
		mustNotRunAgain := endedHere || o.Gone && m.worked
		if runEnded || rerouted || mustNotRunAgain {
			hook.Signal(a.reporter.ended)
		}
	}
	wakers{a}.publishWoken(u)
	for _, pod := range podsOf(a).affectedBy(u, m) {
		a.publish(pod, a.units[pod])
	}
}

// observe looks at units that were never looked at.
func (a *Agent) observe(ctx context.Context, names []unit.Name) {
	if len(names) == 0 {
		return
	}
	for _, u := range names {
		a.units[u].working, a.units[u].cancel = true, func() {}
	}
	a.workers.Go(func() {
		states, err := a.Manager.Observe(ctx, names)
		a.post(ctx, func() {
			for _, u := range names {
				m := a.units[u]
				m.working = false
				if err != nil {
					a.retryLater(ctx, u, m)
					continue
				}
				m.set(states[u])
				a.dirty[u] = true
			}
			if err != nil {
				a.Log.Warn("service manager does not answer", "units", len(names), "error", err)
			}
		})
	})
}

func (m *managed) set(s State) {
	if !bytes.Equal(s.File, m.state.File) {
		m.relations = nil
	}
	m.state, m.known, m.hash, m.source = s, true, "", nil
	if s.File != nil {
		m.source = sourceOf(s.File)
		m.hash = unit.HashOf(m.source)
	}
}

// begin sets a unit's steps going.
func (a *Agent) begin(ctx context.Context, m *managed, t *task, barrier *barrier) {
	u := t.unit.Name
	work, cancel := context.WithCancel(ctx)
	m.working, m.cancel, m.planned = true, cancel, *m.want
	e, _ := a.ledger.get(u)
	m.doneBefore = e.Done
	m.task = t
	if t.starts() {
		m.exit = nil
	}
	if Fresh(*m.want, Observed{File: m.hash, Done: e.Done, Outlived: e.Outlived}) {
		t.confirm = stepToConfirm(t.steps, m.state.Active == "active" || m.state.Active == "reloading")
	}
	m.resumed = m.resumed && m.want.Target == registry.Target_GONE
	for _, s := range t.steps {
		a.timers.schedules.Starting(u, s.Schedule)
	}
	a.workers.Go(func() {
		defer cancel()
		err := a.executor.carryOut(work, t, barrier)
		dependents := append(a.ledger.dependents(u), t.withdrawal.along...)
		states, seen := a.Manager.Observe(ctx, append(dependents, u))
		a.post(ctx, func() {
			m.working = false
			m.task = nil
			if seen == nil {
				m.set(states[u])
				a.updateDependents(dependents, states)
			}
			a.finish(ctx, m, t, err)
			a.endWithdrawal(&t.withdrawal)
		})
	})
}

// finish records how a unit's steps ended.
func (a *Agent) finish(ctx context.Context, m *managed, t *task, err error) {
	u := t.unit.Name
	a.dirty[u], m.restart = true, false
	a.leftovers = a.leftovers || indexOf(t.steps, Write, Remove) >= 0
	current := m.want != nil && m.want.same(m.planned)
	m.worked = m.worked || current && t.worked
	switch {
	case err == nil:
		m.reason = registry.Reason{}
		m.retry = 0
		m.gone = current && t.steps[len(t.steps)-1].Verb == Gone
		if t.failure.Text != "" {
			a.Log.Warn("unit failed", "unit", u, "machine", a.ID, "reason", t.failure.Text)
		}
		if current && !running(m.state.Active) {
			a.publish(u, m) // the next round may be a while away, and a job's end is to be known before the machine dies
		}
	case !current:
		// It was cut short because something else is wanted now.
	default:
		a.Log.Warn("unit's steps not completed", "unit", u, "machine", a.ID, "error", err)
		m.failed(relatives{a}.explainMissing(m, err))
		delete(a.dirty, u)
		a.publish(u, m)
		if unfit := (*Unfit)(nil); !errors.As(err, &unfit) { // systemd's verdict won't change by itself
			if exitcause.Of(err) == exitcause.RateLimited {
				m.retry = unitRetryMax
			}
			a.retryLater(ctx, u, m)
		}
	}
}

// unitRetryMax is the longest pause before a unit's steps are tried again.
const unitRetryMax = 6 * retryMax

// retryLater marks a unit after a pause that grows.
func (a *Agent) retryLater(ctx context.Context, u unit.Name, m *managed) {
	m.retry = backoff.Double(m.retry, retryFirst, unitRetryMax)
	time.AfterFunc(m.retry, func() { a.post(ctx, func() { a.dirty[u] = true }) })
}
