package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// stateLog logs what happens to units on their machines, from the machines' reports.
type stateLog struct {
	log     *slog.Logger
	failing map[string]failure            // by machine and unit; logged if they last
	before  state.View                    // the reports before the changes that arrive next; nil: the index's view has them
	since   map[string]*registry.Observed // what has arrived since that view, by key
}

// logChanges logs what happened to units on their machines, from the changes that arrived. Only the
// leader does so; otherwise it would be logged several times. It returns how often units restarted
// by themselves.
func (s *stateLog) logChanges(before state.View, arrived []registry.Changes, at time.Time) (restarts uint64) {
	if s.before == nil {
		s.before, s.since = before, map[string]*registry.Observed{}
	}
	for _, c := range arrived {
		for _, e := range c.Events {
			rest, ok := strings.CutPrefix(e.Key, registry.ObservedPrefix)
			if !ok || e.Deleted {
				continue
			}
			now, err := registry.Decode[registry.Observed](e.Record)
			if err != nil {
				continue // it is reported elsewhere
			}
			was, seen := s.since[e.Key]
			if !seen {
				rec, _ := s.before.Get(e.Key)
				was, _ = registry.Decode[registry.Observed](rec) // nil without one
			}
			s.since[e.Key] = now
			delete(s.failing, rest)
			restarts += restartsBetween(was, now)
			if reason := killsBetween(was, now); reason != "" {
				s.logEvent(rest, registry.EventOOM, reason)
			}
			switch event, reason := transition(was, now); event {
			case "":
			case registry.EventFailed:
				s.failing[rest] = failure{reason, at}
			default:
				s.logEvent(rest, event, reason)
			}
		}
	}
	return restarts
}

// restartsBetween is how often a unit was started again by itself between two reports of a
// machine. systemd counts from 0 again when somebody starts it.
func restartsBetween(was, now *registry.Observed) uint64 {
	if was == nil || was.Incarnation != now.Incarnation || was.Restarts > now.Restarts {
		return uint64(now.Restarts)
	}
	return uint64(now.Restarts - was.Restarts)
}

// killsBetween describes the processes that the kernel killed for lack of memory between two
// reports; empty if there are none. Of many kills in quick succession only some are logged.
func killsBetween(was, now *registry.Observed) string {
	const always, quiet = 10, time.Minute
	before := was.GetOomKills()
	if was.GetIncarnation() != now.Incarnation || was.GetFile() != now.File {
		before = 0
	}
	pause := time.Duration(now.LastOomUnixUs-was.GetLastOomUnixUs()) * time.Microsecond
	switch {
	case now.OomKills <= before, now.OomKills > always && pause < quiet && !isMilestone(before, now.OomKills):
		return ""
	case now.OomKills == 1:
		return "the kernel killed a process"
	}
	return fmt.Sprintf("the kernel killed a process; %d so far", now.OomKills)
}

// failure is a failure that may be over at once: systemd reports a unit as failed before
// it restarts it.
type failure struct {
	reason string
	at     time.Time
}

// failureDelay is how long a failure has to last to be logged.
const failureDelay = time.Second

// logFailures logs failures that have lasted. It returns when to look again; zero: there
// are no others.
func (s *stateLog) logFailures(now time.Time) (next time.Time) {
	for _, place := range state.SortedKeys(s.failing) {
		f := s.failing[place]
		if due := f.at.Add(failureDelay); now.Before(due) {
			next = state.Earlier(next, due)
			continue
		}
		delete(s.failing, place)
		s.logEvent(place, registry.EventFailed, f.reason)
	}
	return next
}

// logEvent logs an event of a unit on a machine, by the rest of their keys.
func (s *stateLog) logEvent(place, event, reason string) {
	m, name, _ := registry.CutMachineUnit(place)
	if of, standsIn := name.StandsInFor(); standsIn {
		name, reason = of, strings.TrimSuffix("its surge instance: "+reason, ": ")
	}
	attrs := []any{"unit", name, "machine", m}
	if reason != "" {
		attrs = append(attrs, "reason", reason)
	}
	s.log.Info("unit "+event, append(attrs, registry.EventKey, event)...)
}

// transition returns the difference between two reports of a machine about a unit, as far
// as people want to know it; was is nil for the first report.
func transition(was, now *registry.Observed) (event, reason string) {
	if was == nil || was.Incarnation != now.Incarnation {
		was = &registry.Observed{}
	}
	_, refused, isRefusal := registry.CutRefusal(now.Reason)
	switch {
	case now.Gone, now.Cause().IsProgress():
	case now.Reason != was.Reason && now.Reason != "":
		if isRefusal {
			return registry.EventFailed, refused
		}
		return registry.EventFailed, now.Reason
	case now.Active == "failed" && was.Active != "failed":
		return registry.EventFailed, endOf(now)
	case now.Restarts > was.Restarts:
		if !isMilestone(was.Restarts, now.Restarts) {
			return "", ""
		}
		if now.Restarts == 1 {
			return registry.EventRestarted, endOf(now)
		}
		return registry.EventRestarted, fmt.Sprintf("%s; %d times so far", endOf(now), now.Restarts)
	case now.Active == "active" && now.Restarts > 0 && now.Restarts == was.Restarts: // that was already logged
	case now.Active == "active" && was.Active != "active" && was.Active != "reloading":
		return registry.EventStarted, ""
	case now.Active == "inactive" && (was.Active == "active" || was.Active == "deactivating"):
		return registry.EventStopped, ""
	case now.Health == "unhealthy" && was.Health != "unhealthy":
		return registry.EventHealth, cmp.Or("unhealthy: "+now.HealthReason, "unhealthy")
	case now.Health == "healthy" && was.Health == "unhealthy":
		return registry.EventHealth, "healthy again"
	}
	return "", ""
}

// isMilestone says whether a count has passed one of 1, 2, 5, 10, 20, 50, 100 …: a unit
// that fails all night doesn't fill the journal.
func isMilestone(was, now uint32) bool {
	for step := uint64(1); step <= uint64(now); step *= 10 {
		for _, n := range []uint64{step, 2 * step, 5 * step} {
			if uint64(was) < n && n <= uint64(now) {
				return true
			}
		}
	}
	return false
}

// endOf says how a unit's program ended.
func endOf(o *registry.Observed) string {
	switch {
	case o.OutOfMemory && (o.Result == "" || o.Result == "success"): // it runs again
		return "out of memory"
	case o.OutOfMemory:
		return o.Result + " (out of memory)"
	case o.Result == "" || o.Result == "success":
		return "it had ended"
	}
	return registry.Ending(o.Result, o.ExitStatus)
}
