package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// systemd is one boot of a machine's service manager. A unit's file says what becomes of
// it: one of Type=oneshot is a job, which ends well after a while.
type systemd struct {
	*world
	machine *machine
	busy    time.Time // until when it doesn't answer
	free    time.Time // when it has done all that it was asked
	off     bool      // guarded by mu, like all that follows

	mu      sync.Mutex
	files   map[unit.Name][2][]byte // file and drop-in
	runs    map[unit.Name]*running
	changed map[unit.Name]bool
	news    chan struct{}
	primary primary
	freezer *freezer             // nil: it doesn't run
	checked chan struct{}        // some health has changed
	updates map[string]time.Time // when a service was told to stop for a new run, by that run
}

// running is one run of a unit, from its start on.
type running struct {
	file       string
	mounts     []mount // only of units with a ledger
	generation uint64
	active     string // activating, active, deactivating, inactive, failed
	since      time.Time
	pid        uint32
	started    chan struct{} // closed once its start is done, well or not
	stopped    chan struct{} // closed once it has ended
	noted      bool          // the agent knows that it has begun
	heard      bool          // its end was awaited
	outlives   bool          // it outlived a restore of the registry, and nobody has asked for anything else since
	cut        bool          // it was stopped before it had done its work
	frozen     bool          // it does nothing, and may have been replaced
	program                  // of a compose service
	next       *running      // begins when this one has ended
}

func isJob(file string) bool { return strings.Contains(file, "Type=oneshot") }

func (r *running) alive() bool { return r.active != "inactive" && r.active != "failed" }

func (w *world) newSystemd(m *machine) *systemd {
	return &systemd{
		world: w, machine: m, files: map[unit.Name][2][]byte{}, runs: map[unit.Name]*running{}, changed: map[unit.Name]bool{},
		news: make(chan struct{}, 1), checked: make(chan struct{}, 1), updates: map[string]time.Time{},
	}
}

// tell makes systemd do something, one thing after the other.
func (s *systemd) tell(ctx context.Context, text string, do func()) error {
	return s.ask(ctx, &question{who: s.machine.name, text: text, do: do, fate: func(q *question) {
		s.free = latest(s.free.Add(1), s.busy, time.Now().Add(s.dice(q.who+q.text).upTo(time.Millisecond)))
		s.after(time.Until(s.free), func() {
			if s.off {
				return // ctx ends with the machine
			}
			if s.machine.stumbles("before it could "+q.text, nil) {
				return
			}
			s.mu.Lock()
			q.do()
			s.mu.Unlock()
			if !s.machine.stumbles("right after "+q.text, nil) {
				q.answered <- nil
			}
		})
	}})
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func (s *systemd) Observe(ctx context.Context, units []unit.Name) (map[unit.Name]agent.State, error) {
	states := map[unit.Name]agent.State{}
	err := s.tell(ctx, "observe "+join(units), func() {
		for _, u := range units {
			states[u] = agent.State{Status: s.status(u), File: s.files[u][0], DropIn: s.files[u][1]}
		}
	})
	if err != nil {
		return nil, err
	}
	return states, nil
}

func join(units []unit.Name) string {
	var b strings.Builder
	for _, u := range units {
		b.WriteString(string(u) + " ")
	}
	return b.String()
}

// status is what systemd says of a unit; it forgets one that ended well.
func (s *systemd) status(u unit.Name) agent.Status {
	r := s.runs[u]
	if r == nil || r.active == "inactive" {
		return agent.Status{}
	}
	sub := map[string]string{"active": "running", "activating": "start", "deactivating": "stop-sigterm", "failed": "failed"}[r.active]
	status := agent.Status{Load: "loaded", Active: r.active, Sub: sub, Since: r.since, MainPID: r.pid, Result: "success"}
	if strings.Contains(r.file, uncheckedSite) { // the ingress knows a run by that
		status.MainStart = r.since
	}
	if status.Restarts = r.restarts; r.exited && r.active == "activating" {
		status.Sub, status.Result = "auto-restart", "exit-code"
	}
	if r.active == "failed" {
		status.Result, status.MainPID = "exit-code", 0
	}
	if r.active == "failed" && r.cut {
		status.Result, status.ExitStatus = "signal", int32(syscall.SIGTERM)
	}
	return status
}

func (s *systemd) Watch(ctx context.Context, changed func(unit.Name, agent.Status)) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.news:
		}
		s.mu.Lock()
		all := map[unit.Name]agent.Status{}
		for u := range s.changed {
			all[u] = s.status(u)
		}
		clear(s.changed)
		s.mu.Unlock()
		for _, u := range slices.Sorted(maps.Keys(all)) {
			changed(u, all[u])
			changed(u, all[u]) // as it often does
		}
	}
}

// becomes changes how a run is.
func (s *systemd) becomes(u unit.Name, r *running, active string) {
	was := r.active
	s.writes(u, r, active == "inactive" || active == "failed")
	if r.active, r.since = active, time.Now(); was == "active" {
		s.keepsServing(u)
	}
	if active != "activating" {
		shut(r.started)
	}
	if !r.alive() {
		shut(r.stopped)
	}
	if s.project != nil {
		s.runProgram(u, r)
	}
	s.changed[u] = true
	select {
	case s.news <- struct{}{}:
	default:
	}
	s.say("%s: %s is %s", s.machine.name, u, active)
	if r.next != nil && !r.alive() {
		s.begin(u, r.next)
	}
}

func shut(c chan struct{}) {
	select {
	case <-c:
	default:
		close(c)
	}
}

func (s *systemd) Do(ctx context.Context, step agent.Request) error {
	u := step.Unit
	switch step.Verb {
	case agent.Write:
		return s.tell(ctx, step.String(), func() { s.files[u] = [2][]byte{step.File, step.DropIn} })
	case agent.Remove:
		s.awaitDisk(ctx)
		return s.tell(ctx, step.String(), func() { delete(s.files, u) })
	case agent.Gone, agent.ResetFailed:
		return s.tell(ctx, step.String(), func() {
			if r := s.runs[u]; r != nil && !r.alive() {
				delete(s.runs, u)
			}
		})
	case agent.Stop:
		return s.stop(ctx, step)
	case agent.Start, agent.Restart:
		return s.launch(ctx, step)
	}
	return nil
}

func (s *systemd) stop(ctx context.Context, step agent.Request) error {
	var r *running
	ended, asked := false, time.Now()
	err := s.tell(ctx, step.String(), func() {
		if r = s.runs[step.Unit]; r != nil {
			ended = r.active == "inactive" && !r.heard
			r.next = nil
			if r.active == "active" && step.Desired.Target == registry.Target_LAUNCHED {
				s.updates[run(step.Unit, step.Desired.Generation)] = asked
			}
			r.outlives = r.outlives && !asked.Before(s.book.restored) // a busy systemd still has earlier requests
			s.end(r, step)
		}
	})
	if err != nil || r == nil {
		return err
	}
	if ended && step.Ended != nil {
		step.Ended()
	}
	select {
	case <-r.stopped:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// end ends a run, which takes a while.
func (s *systemd) end(r *running, step agent.Request) {
	if !r.alive() || r.active == "deactivating" {
		return
	}
	u := step.Unit
	s.endsFor(u, r, step)
	r.heard = true // it did not end by itself
	end := "inactive"
	if isJob(r.file) && s.dice(s.machine.name+string(u)+" cut").IntN(4) > 0 {
		end, r.cut = "failed", true // others have a handler, and exit with 0
	}
	s.becomes(u, r, "deactivating")
	s.later(u, time.Second, func() {
		if r.alive() { // a program that was killed meanwhile writes nothing more
			s.becomes(u, r, end)
		}
	})
}

func (s *systemd) launch(ctx context.Context, step agent.Request) error {
	var r *running
	asked := time.Now()
	if err := s.tell(ctx, step.String(), func() { s.wasTold(step, asked); r = s.start(step, asked) }); err != nil {
		return err
	}
	step.Begun()
	s.mu.Lock()
	r.noted = true
	s.mu.Unlock()
	select {
	case <-r.started:
	case <-ctx.Done():
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.heard = true; r.active == "failed" {
		return &agent.Failure{Unit: step.Unit, Why: "exit-code 1"}
	}
	return nil
}

// start returns the run that comes of a start or restart.
func (s *systemd) start(step agent.Request, asked time.Time) *running {
	u := step.Unit
	before := s.runs[u]
	if before != nil && (before.active == "activating" || before.active == "active" && step.Verb == agent.Start) {
		before.noted = before.noted && step.Verb == agent.Start && before.generation == step.Desired.Generation
		before.generation = step.Desired.Generation // one run counts for both
		return before
	}
	if before != nil && step.Awaits { // it has just ended
		return before
	}
	r := &running{file: sourceOf(string(s.files[u][0])), generation: step.Desired.Generation, started: make(chan struct{}), stopped: make(chan struct{})}
	s.startsFor(u, r, step, asked)
	if before != nil && before.alive() {
		before.next = r
		s.end(before, step)
	} else {
		s.begin(u, r)
	}
	return r
}

// begin begins a run. Its unit's text says what happens to it.
func (s *systemd) begin(u unit.Name, r *running) {
	s.runs[u] = r
	if !s.mayStart(u) || !s.mountVolumes(u, r) {
		s.becomes(u, r, "failed")
		return
	}
	s.onlyCopy(u)
	s.holdsAlone(u)
	s.opensVolume(u, r)
	s.takesAddress(u, r)
	s.machine.actsFor("start " + string(u))
	s.machine.pids++
	r.pid = s.machine.pids
	s.becomes(u, r, "activating")
	takes, end := 500*time.Millisecond, "active"
	switch {
	case strings.Contains(r.file, "broken"):
		end = "failed"
	case isJob(r.file):
		takes, end = 8*time.Second, "inactive"
		if s.jobBegan != nil {
			s.after(0, s.jobBegan)
		}
	}
	finish := func() {
		if r.active != "activating" {
			return
		}
		if end == "inactive" {
			s.worked(u, r)
		}
		s.becomes(u, r, end)
	}
	if strings.Contains(r.file, slow) {
		s.after(jobTimeout+slack, func() { s.later(u, takes, finish) })
	} else {
		s.later(u, takes, finish)
	}
}

// later makes something happen to a unit in a while, unless the machine is off by then.
func (s *systemd) later(u unit.Name, most time.Duration, do func()) {
	s.after(s.dice(s.machine.name+string(u)).upTo(most), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.off {
			do()
		}
	})
}

// kill is a power cut.
func (s *systemd) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.off = true
	clear(s.runs)
}

var _ agent.Manager = (*systemd)(nil)

func (*systemd) Forget(unit.Name) {}
