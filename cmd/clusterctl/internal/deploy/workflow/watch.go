package workflow

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// An apply of single files makes no release, and neither does one that changes nothing. The client then
// watches the services itself.

// crashRecent is for how long after a crash an unchanged service has to prove that it stays up.
const crashRecent = time.Minute

// watchStarts returns the watches of the services that the request starts, and asks for their checks.
func watchStarts(plan deploy.Plan, units map[unit.Name]api.Unit, changes []api.Change) await.Watches {
	watches := await.Watches{}
	for _, s := range plan {
		options, isService := serviceOptions(s)
		if !isService || s.Change.Target != api.TargetLaunched || options.UpdateSettle == 0 {
			continue
		}
		w := &await.Watch{Length: registry.StartWatch}
		if hasFailed := units[s.Name].Target == api.TargetLaunched; hasFailed || s.Runs().SetsUpdateSettle() {
			w.Length = options.UpdateSettle
		}
		if s.Action == deploy.Start {
			excuseEarlierCrashes(w, units[s.Name])
		}
		watches[s.Name] = w
	}
	for i, change := range changes {
		changes[i].Watch = watches[change.Name] != nil
	}
	return watches
}

// excuseEarlierCrashes is for the instances that run, or wait for their restart. A start does not reset
// their count.
func excuseEarlierCrashes(w *await.Watch, u api.Unit) {
	w.Restarts = map[registry.MachineID]uint32{}
	for _, c := range u.States {
		switch {
		case strings.HasPrefix(c.Sub, "auto-restart"):
			w.Restarts[c.Machine] = c.Restarts + 1
			w.Length = max(w.Length, untilNextCrash(c, c.Since))
		case c.Active == "active":
			w.Restarts[c.Machine] = c.Restarts
		}
	}
}

// watchSuspects returns the goals and watches of a plan that changes nothing.
func watchSuspects(
	p *cli.Program, plan deploy.Plan, units map[unit.Name]api.Unit, now time.Time,
) ([]deploy.Goal, await.Watches) {
	goals := plan.Awaited()
	watches := await.Watches{}
	for _, s := range plan {
		u := units[s.Name]
		warnOfSlowLoop(p, u, now)
		warnOfClosedPort(p, u)
		isSuspect := slices.ContainsFunc(u.States, func(c api.UnitState) bool { return hasCrashed(c, now) || isUnwell(c) })
		if u.Target != api.TargetLaunched || !isSuspect {
			continue
		}
		options, isService := serviceOptions(s)
		if !isService || options.UpdateSettle == 0 {
			continue
		}
		w := &await.Watch{Restarts: map[registry.MachineID]uint32{}}
		for _, c := range u.States {
			w.Restarts[c.Machine] = c.Restarts
			if hasCrashed(c, now) {
				w.Length = max(w.Length, options.UpdateSettle, untilNextCrash(c, now))
			}
		}
		watches[s.Name] = w
		if !slices.ContainsFunc(goals, func(g deploy.Goal) bool { return g.Name == s.Name }) {
			goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Applied: true, Name: s.Name, Generation: u.Generation})
		}
	}
	return goals, watches
}

func hasCrashed(c api.UnitState, now time.Time) bool {
	isRestarted := strings.HasPrefix(c.Sub, "auto-restart") || c.Restarts > 0 && now.Sub(c.Since) < crashRecent
	return isRestarted && !c.Repeats
}

// untilNextCrash is how long a copy has yet to run before it has clearly outlasted its previous run.
func untilNextCrash(c api.UnitState, now time.Time) time.Duration {
	if c.PreviousRun > crashRecent {
		return 0
	}
	return c.PreviousRun + registry.StartWatch - max(now.Sub(c.Since), 0)
}

// warnOfSlowLoop names a unit whose crashes are too far apart to wait for the next one.
func warnOfSlowLoop(p *cli.Program, u api.Unit, now time.Time) {
	isSlow := slices.ContainsFunc(u.States, func(c api.UnitState) bool { return c.PreviousRun > crashRecent })
	if problem, has := attention.OfUnit(u, now); has && problem.IsAboutRun() && isSlow {
		p.Note("clusterctl: warning: %s %s; see %s", problem.About, problem.What, problem.Next)
	}
}

// warnOfClosedPort names a unit that runs, but not for visitors. Its report does not tell whether that will last.
func warnOfClosedPort(p *cli.Program, u api.Unit) {
	isClosed := func(c api.UnitState) bool { return c.Ingress != "" && !c.Withdrawn && c.Watch == "" }
	if i := slices.IndexFunc(u.States, isClosed); i >= 0 {
		c := u.States[i]
		p.Note("clusterctl: warning: %s runs on %s, but gets no requests: %s", u.Name, c.Hostname, c.Ingress)
	}
}

func isUnwell(c api.UnitState) bool {
	isUnchecked := c.Watch != "" && c.Watch != api.WatchPassed
	return isUnchecked || c.NotListening || c.Health == "unhealthy"
}

// serviceOptions returns false unless the step's unit has a program that is meant to keep running.
func serviceOptions(s deploy.Step) (unit.Options, bool) {
	if s.Text == nil || s.Name.Type() != "service" {
		return unit.Options{}, false
	}
	f := s.Runs()
	options, err := f.Options(s.Name)
	return options, err == nil && !f.IsOneshot() && !f.IsOverlay(s.Name)
}
