package unitcmd

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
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
func (a *application) watchStarts() await.Watches {
	watches := await.Watches{}
	for _, s := range a.plan {
		options, isService := serviceOptions(s)
		if !isService || s.Change.Target != api.TargetLaunched || options.UpdateSettle == 0 {
			continue
		}
		w := &await.Watch{Length: registry.StartWatch}
		if hasFailed := a.units[s.Name].Target == api.TargetLaunched; hasFailed || s.Runs().SetsUpdateSettle() {
			w.Length = options.UpdateSettle
		}
		if s.Action == deploy.Start {
			excuseEarlierCrashes(w, a.units[s.Name])
		}
		watches[s.Name] = w
	}
	for i, change := range a.request.Changes {
		a.request.Changes[i].Watch = watches[change.Name] != nil
	}
	return watches
}

// excuseEarlierCrashes is for the copies that run, or wait for their restart. A start does not reset their count.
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
func (a *application) watchSuspects(now time.Time) ([]deploy.Goal, await.Watches) {
	goals := a.plan.Awaited()
	watches := await.Watches{}
	for _, s := range a.plan {
		u := a.units[s.Name]
		a.warnOfSlowLoop(u, now)
		a.warnOfClosedPort(u)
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
func (a *application) warnOfSlowLoop(u api.Unit, now time.Time) {
	isSlow := slices.ContainsFunc(u.States, func(c api.UnitState) bool { return c.PreviousRun > crashRecent })
	if p, has := attention.OfUnit(u, now); has && p.IsAboutRun() && isSlow {
		a.p.Note("clusterctl: warning: %s %s; see %s", p.About, p.What, p.Next)
	}
}

// warnOfClosedPort names a unit that runs, but not for visitors. Its report does not tell whether that will last.
func (a *application) warnOfClosedPort(u api.Unit) {
	isClosed := func(c api.UnitState) bool { return c.Ingress != "" && !c.Withdrawn && c.Watch == "" }
	if i := slices.IndexFunc(u.States, isClosed); i >= 0 {
		c := u.States[i]
		a.p.Note("clusterctl: warning: %s runs on %s, but gets no requests: %s", u.Name, c.Hostname, c.Ingress)
	}
}

// warnOfRootlessChecks names the changed units whose checks the cluster never sees: nsrun-health.service
// knows only the containers of root.
func (a *application) warnOfRootlessChecks() {
	for _, s := range a.plan {
		_, isInstance := s.Name.Template() // its template gets the warning
		if s.Text == nil || s.Action == deploy.Keep || isInstance {
			continue
		}
		user, _ := s.Runs().Last("Service", "User")
		if slices.Contains([]string{"", "root", "0"}, user.Text) {
			continue
		}
		options, _ := s.Runs().Options(s.Name) // a wrong one is refused
		if _, isChecked := options.HealthCheck(); isChecked {
			continue
		}
		if slices.ContainsFunc(s.Runs().RunFlags("health-cmd"), func(command string) bool { return command != "none" }) {
			a.p.Note("clusterctl: warning: %s: with User= in [Service], the container's own health check is not run after its start; write the check as HealthCheck= in [X-Cluster]", s.Name)
		}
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

// routedUnits returns the changed units that may have a route; all such units, if the plan changes nothing.
// A one-off command has none: it may be the repair of a site that is down.
func (a *application) routedUnits() (names []unit.Name) {
	if a.selection != nil && !a.selection.WatchStarts {
		return nil
	}
	for _, s := range a.plan {
		counts := s.Action != deploy.Keep || len(a.request.Changes) == 0
		if counts && s.Text != nil && update.MayHaveRoute(s.Text.Bytes) {
			names = append(names, s.Name)
		}
	}
	return names
}

// confirmingUnits returns the units whose routes may wait for a standby. The unchanged ones count too, since
// another unit's new volume pauses their writes.
func (a *application) confirmingUnits() (names []unit.Name) {
	if a.selection != nil && !a.selection.WatchStarts {
		return nil
	}
	mayPause := func(s deploy.Step) bool { return s.Text != nil && update.MayPauseWrites(s.Text.Bytes) }
	if !slices.ContainsFunc(a.plan, mayPause) {
		return nil
	}
	for _, s := range a.plan {
		if s.Text != nil && update.MayHaveRoute(s.Text.Bytes) {
			names = append(names, s.Name)
		}
	}
	return names
}
