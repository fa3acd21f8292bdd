package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A change that spares runs is made between two runs of a job. Only the machine can find that gap,
// because a timer starts its job without asking. So the plan begins with two steps. In HoldRuns, the service
// manager holds the job's next start back. In AwaitRuns, the agent waits until the present run has ended. The
// hold lasts until the plan's last step, so a run that has become due meanwhile gets the new version. That is
// why a change that ends the present run needs the hold, too.

// spareRuns adds the steps that wait for the runs which the other steps would end.
func (p *planner) spareRuns() {
	runs := p.needs.Runs
	isOrdered := p.want.Target == registry.Target_GONE || Fresh(p.want, p.has)
	if !isOrdered || p.has.Killed || len(runs) == 0 {
		return
	}
	if !p.want.SparesRun {
		p.insert(0, HoldRuns, "its next run gets the new version").Runs = runs
		return
	}
	if slices.Contains(runs, p.name) {
		p.dropCuts()
	}
	at := 0
	if service := p.needs.Service; service != "" { // a timer that moves stops first, so that it starts no further run
		at = slices.IndexFunc(p.steps, func(s Action) bool { return s.Unit == service })
	}
	if at >= 0 && indexOf(p.steps, Stop, Restart, Write, Remove) >= 0 {
		p.insert(at, HoldRuns, "the change is made between two runs").Runs = runs
		p.insert(at+1, AwaitRuns, "a job runs to its end").Runs = runs
	}
}

// dropCuts adapts the stops of a job whose run will have ended before them. A job that stays loaded
// for its timer is not stopped at all, because that would cancel the next run, or a retry.
func (p *planner) dropCuts() {
	if p.want.Target == registry.Target_LOADED && p.has.Begun <= p.has.Done {
		p.steps = slices.DeleteFunc(p.steps, func(s Action) bool { return s.Verb == Stop })
	}
	for i := range p.steps {
		p.steps[i].Cuts = false
	}
}

// runFinder is the part of the agent that knows which units are in the middle of a run.
type runFinder struct{ *Agent }

// endangeredBy returns the jobs whose runs the steps of a unit's draft plan could end, sorted.
// Of the needs, it reads the services.
func (a runFinder) endangeredBy(u unit.Name, draft []Action, n Needs) (jobs []unit.Name) {
	m := a.units[u]
	timerService := n.Service
	if indexOf(draft, Stop, Restart, Write, Remove) < 0 {
		return nil
	}
	mayBeStarted := m.state.Loaded() && indexOf(draft, Write) >= 0 && !draft[0].Desired.launches()
	if !m.want.SparesRun {
		if mayBeStarted && a.isJob(u) {
			return []unit.Name{u}
		}
		return nil
	}
	if timerService != "" {
		if a.isJob(timerService) {
			return []unit.Name{timerService}
		}
		return nil
	}
	if (running(m.state.Active) || mayBeStarted) && a.isJob(u) {
		jobs = append(jobs, u)
	}
	if m.state.Active != "active" || indexOf(draft, Stop, Restart) < 0 {
		return jobs
	}
	for name, other := range a.units {
		isLaunchedService := other.state.Active == "active" && other.want.launches()
		if name == u || !other.state.atWork() || isLaunchedService {
			continue
		}
		losesSockets := name == n.SocketService && indexOf(draft, Start, Restart) >= 0
		if (losesSockets || a.stopsWith(name, u)) && a.isJob(name) {
			jobs = append(jobs, name)
		}
	}
	slices.Sort(jobs)
	return jobs
}

func (d *Desired) launches() bool { return d != nil && d.Target == registry.Target_LAUNCHED }

// fileOf returns the file that systemd has for a unit; nil if there is none.
func (a runFinder) fileOf(u unit.Name) *unit.File {
	m := a.units[u]
	if m == nil || m.state.File == nil {
		return nil
	}
	f, err := unit.Parse(string(u), m.state.File)
	if err != nil {
		return nil
	}
	return f
}

// isJob also accepts a service of another type than oneshot, if only a timer starts it.
func (a runFinder) isJob(u unit.Name) bool {
	f := a.fileOf(u)
	if f == nil || u.Type() != "service" || !f.MayEnd() {
		return false
	}
	e, _ := a.ledger.get(u)
	wasLaunched := e.Begun != 0 && e.Begun >= e.Done
	return f.IsJob() || !wasLaunched && a.hasTimer(u)
}

func (a runFinder) hasTimer(service unit.Name) bool {
	if len(a.timers.schedules.TimersOf(service)) > 0 {
		return true
	}
	for name := range a.units { // global timers are not tracked
		if name.Type() != "timer" {
			continue
		}
		if f := a.fileOf(name); f != nil {
			if activated, _ := f.Activated(name); activated == service {
				return true
			}
		}
	}
	return false
}

// stopsWith reports whether systemd stops a unit together with a dependency, directly or through others.
func (a runFinder) stopsWith(dependent, dependency unit.Name) bool {
	found := []unit.Name{dependent}
	for i := 0; i < len(found); i++ {
		f := a.fileOf(found[i])
		if f == nil {
			continue
		}
		for _, name := range f.StopsWith(found[i]) {
			if !slices.Contains(found, name) {
				found = append(found, name)
			}
		}
	}
	return slices.Contains(found, dependency)
}

// atWork reports whether a job is in the middle of a run. One that waits for a retry is not.
func (s Status) atWork() bool {
	return running(s.Active) && s.Sub != "auto-restart" && s.Sub != "auto-restart-queued"
}

const (
	// startReportPause lets the report of a start arrive that came just before a hold.
	startReportPause = 50 * time.Millisecond
	// failureReportPause lets the report of a failed run reach the cluster.
	failureReportPause = time.Second
)

// runEnds wakes the steps that wait for the end of a run. They must not poll: if the machine lost its
// power between a run's success and the report of it, the job would run again.
type runEnds struct {
	mu    sync.Mutex
	ended chan struct{} // nil: nobody waits
}

// next returns a channel that is closed when a unit has stopped working.
func (e *runEnds) next() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ended == nil {
		e.ended = make(chan struct{})
	}
	return e.ended
}

// note takes a unit's new status.
func (e *runEnds) note(s Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ended != nil && !s.atWork() {
		close(e.ended)
		e.ended = nil
	}
}

// holdRuns keeps the step's jobs from starting until ctx ends, or the task's own unit is started.
func (x *executor) holdRuns(ctx context.Context, t *task, s Action) error {
	hold, release := context.WithCancel(ctx)
	t.endHold = release
	return x.Manager.Do(hold, Request{Action: s})
}

// awaitRuns returns when none of the step's jobs is at work.
func (x *executor) awaitRuns(ctx context.Context, t *task, s Action) error {
	var awaited unit.Name
	backoff.Sleep(ctx, startReportPause)
	for ctx.Err() == nil {
		ended := x.runEnds.next()
		states, err := x.Manager.Observe(ctx, s.Runs)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(s.Runs, func(job unit.Name) bool { return states[job].atWork() })
		if i < 0 {
			x.endWait(ctx, t.unit, states[awaited].Status)
			return nil
		}
		if awaited != s.Runs[i] {
			awaited = s.Runs[i]
			x.Log.Info("change waits for a running job", "unit", t.unit.Name, "machine", x.ID, "job", awaited)
			x.showProgress(ctx, t.unit.Name, runReason(awaited, s.Desired))
		}
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// endWait follows the end of a run. The next steps would erase its failure, so that is reported first.
func (x *executor) endWait(ctx context.Context, u hook.Unit, job Status) {
	x.showProgress(ctx, u.Name, registry.Reason{})
	if job.Active == "failed" {
		backoff.Sleep(ctx, failureReportPause)
	}
}

func runReason(job unit.Name, want Desired) registry.Reason {
	text := fmt.Sprintf("the change waits until the run of %s has ended; to end it now: clusterctl stop %[1]s", job)
	if want.Target == registry.Target_GONE { // a job that was removed can't be stopped any more
		text = fmt.Sprintf("it leaves when the run of %s has ended; to end that now, stop or destroy the job", job)
	}
	return registry.Reason{Kind: registry.KindRun, Subject: string(job), Text: text}
}
