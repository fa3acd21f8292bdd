package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// The services of a simulated compose project.
const (
	database    unit.Name = "web-db.service"
	application unit.Name = "web-app.service"
)

// These words in a service's text say what its program does.
const (
	checked     = "checked"      // it is healthy once it has recovered
	badCheck    = "bad-check"    // it is never healthy
	needsInit   = "needs-init"   // it is healthy once the application runs
	impatient   = "impatient"    // it exits unless the database has recovered
	crashes     = "crashes"      // it always exits
	quits       = "quits"        // it exits with 0, and is not restarted
	notifies    = "notifies"     // it has no check, but Type=notify
	dies        = "dies-after-"  // it exits after the time that follows
	exceptFirst = "except-first" // but not as the first replica
	diesAgain   = "again-after-" // the time for the runs after a crash
)

// project is what the simulation knows of compose services.
type project struct {
	recovery time.Duration // how long a program takes to listen
	early    int           // starts of the application before the database had recovered
	releases int
	isStore  bool   // its units have Quorum=, so machines report their release
	observe  func() // called at each step; may be nil

	extraChecks atomic.Int64
	ingress     atomic.Pointer[ingressModel] // nil: the cluster has none
}

// program is the state of a service's program.
type program struct {
	health   string
	exited   bool // it waits for its restart
	restarts uint32

	hasStumbled bool
}

// service returns a unit's text, with lines of [X-Compose].
func service(u unit.Name, machine, does string, lines ...string) string {
	after := map[unit.Name]unit.Name{application: database}[u]
	return fmt.Sprintf("[Unit]\nAfter=%s\n[Service]\nExecStart=/bin/serve %s\n[X-Cluster]\nMachineID=%s\n[X-Compose]\nService=%s\n%s\n",
		after, does, machine, strings.TrimPrefix(u.Prefix(), "web-"), strings.Join(lines, "\n"))
}

// activeRun is nil if a unit is active nowhere.
func (w *world) activeRun(u unit.Name) *running {
	for _, m := range w.machines {
		if r := m.systemd.runs[u]; r != nil && r.active == "active" {
			return r
		}
	}
	return nil
}

func (w *world) recovered(u unit.Name) bool {
	r := w.activeRun(u)
	return r != nil && time.Since(r.since) >= w.project.recovery
}

// runProgram is called when a run has changed its state.
func (s *systemd) runProgram(u unit.Name, r *running) {
	since, does := r.since, func(word string) bool { return strings.Contains(r.file, word) }
	in := func(d time.Duration, do func()) {
		s.after(d, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if !s.off && r.since.Equal(since) {
				do()
			}
		})
	}
	var check func()
	check = func() {
		defer hook.Signal(s.checked)
		switch {
		case does(checked) && time.Since(since) >= s.project.recovery, does(needsInit) && s.activeRun(application) != nil:
			r.health = "healthy"
			return
		case does(needsMajority) && time.Since(since) >= s.project.recovery && s.runsMajority():
			r.health = "healthy"
			return
		case time.Since(since) > 6*time.Second:
			r.health = "unhealthy"
		default:
			r.health = "starting"
		}
		in(time.Second, check)
	}
	r.health = ""
	hook.Signal(s.checked)
	if u == application && r.active == "active" && !s.recovered(database) {
		s.project.early++
	}
	if life, ends := lifeOf(u, r); ends && r.active == "active" {
		in(life+10*time.Millisecond, func() { r.exited = true; s.becomes(u, r, "activating") })
	}
	switch {
	case r.exited && r.active == "activating":
		in(5*time.Second, func() { r.exited, r.restarts = false, r.restarts+1; s.becomes(u, r, "active") })
	case r.active != "active":
	case does(quits):
		in(10*time.Millisecond, func() { s.becomes(u, r, "inactive") })
	case does(crashes), does(impatient) && !s.recovered(database):
		in(10*time.Millisecond, func() { r.exited = true; s.becomes(u, r, "activating") })
	case does(webServer):
		s.checkRegularly(r, dockerDefaults.First(), in)
	case does(checked), does(badCheck), does(needsInit), does(needsMajority):
		in(time.Millisecond, check)
	}
}

// lifeOf returns after how long a program dies.
func lifeOf(u unit.Name, r *running) (life time.Duration, ends bool) {
	if later, differs := timeAfter(r.file, diesAgain); differs && r.restarts > 0 {
		return later, true
	}
	life, ends = timeAfter(r.file, dies)
	spared := strings.Contains(r.file, exceptFirst) && strings.HasSuffix(string(u), "1.service")
	return life, ends && !spared
}

func (s *systemd) watchChecks(ctx context.Context, changed func(unit.Name, agent.Health)) {
	for ctx.Err() == nil {
		all := map[unit.Name]string{}
		s.mu.Lock()
		for u, r := range s.runs {
			all[u] = r.health
		}
		s.mu.Unlock()
		for _, u := range slices.Sorted(maps.Keys(all)) {
			changed(u, agent.Health{Status: all[u]})
		}
		select {
		case <-ctx.Done():
		case <-s.checked:
		}
	}
}

// up makes a release of the two services, which has to end in a phase within a time.
func (w *world) up(db, app string, want registry.ReleasePhase, within time.Duration) {
	w.release(directory{database: db, application: app}, want, within)
}

// release is up for any units.
func (w *world) release(d directory, want registry.ReleasePhase, within time.Duration) {
	w.project.releases++
	w.shop = &shop{requests: w.project.releases}
	p, err := apps.Propose(records(w.latest), w.requestFor("operator", d, false))
	if w.shop = nil; err != nil { // its rules are those of plain units
		panic(err)
	}
	ops := slices.Concat(p.Files, p.Set)
	for _, text := range slices.Compact(slices.Sorted(maps.Values(d))) {
		ops = append(ops, registry.Op{Key: registry.FileKey(unit.HashOf([]byte(text))), Value: []byte(text)})
	}
	if _, err := w.commit([]registry.Precondition{p.Precondition}, ops); err != nil {
		panic(err)
	}
	w.run(0) // the next release must see this one, even if no time passes
	r := p.Release
	for end := time.Now().Add(within); apps.UnderWay(r) && time.Now().Before(end) && !w.endless; {
		w.run(time.Second)
		record, _, _ := apps.Read(records(w.latest), setName)
		r = apps.Latest(record)
	}
	if r.Phase != want {
		w.broken("%s; want %v within %v", apps.Describe(setName, r), want, within)
	}
}

func (w *world) expectActive(u unit.Name, want bool, when string) {
	if is := w.activeRun(u) != nil; is != want {
		w.broken("%s, %s is active: %t", when, u, is)
	}
}
