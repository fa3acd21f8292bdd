package unitstatus

import (
	"cmp"
	"iter"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// unitState returns a unit's state on one machine from its records there. A record
// without a key does not exist. The result is false if the unit is neither assigned
// nor seen there.
func (p Units) unitState(m registry.MachineID, assignment, observation registry.Record) (api.UnitState, bool) {
	info := p.Machine(m)
	s := api.UnitState{Machine: m, Hostname: info.Record.GetHostname(), Address: info.Record.GetAddress(), MachineIs: info.State}
	s.SharesHostname = p.IsSharedHostname(s.Hostname)
	order, assigned := p.readAssignment(&s, assignment)
	s.OnGrant = !info.IsHeard() && p.RunsOnGrant(m, order, observation)
	observed := readObserved(&s, observation, info)
	if observed.IsOfNamesake(order) {
		s.Done = 0
	}
	switch {
	case s.Assigned == api.TargetGone && (!info.Lives() || observed.GetGone()):
		return s, false // nothing of it is there, or ever will be again
	case !assigned && (!s.Reported || observed.GetGone()):
		return s, false
	case !assigned && !info.Reachable():
		return s, false // it has moved away, and its last state here is not reliable
	}
	s.Unclaimed, s.JustClaimed = !assigned, assigned && observed.GetUnclaimed()
	return s, true
}

func (p Units) readAssignment(s *api.UnitState, rec registry.Record) (a *registry.Assignment, assigned bool) {
	if rec.Key == "" {
		return nil, false
	}
	a, err := registry.Decode[registry.Assignment](rec)
	if err != nil {
		s.Assigned, s.Reason = "unreadable", err.Error()
		return nil, true
	}
	s.Assigned, s.Generation, s.Follows = status.TargetWords[a.GetTarget()], a.GetGeneration(), a.GetGlobal()
	s.ForIngress = a.GetForIngress()
	if by := registry.MachineID(a.GetRefusedBy()); by != "" {
		s.FirstRefusal = &api.MachineRefusal{Machine: by, Address: p.Machine(by).Record.GetAddress(), Reason: a.GetRefusal()}
		s.FirstRefusal.Hostname = p.Machine(by).Record.GetHostname()
		s.FirstRefusal.SharesHostname = p.IsSharedHostname(s.FirstRefusal.Hostname)
	}
	return a, true
}

// readObserved fills in what the machine reported, unless the report may be out of
// date: it comes from an earlier incarnation of the machine, or from a machine that is
// no longer heard from and has no grant.
func readObserved(s *api.UnitState, rec registry.Record, info *status.Machine) *registry.Observed {
	if rec.Key == "" {
		return nil
	}
	o, err := registry.Decode[registry.Observed](rec)
	if err != nil {
		s.Reported, s.Reason = true, err.Error()
		return nil
	}
	switch {
	case !info.IsHeard() && !s.OnGrant:
		if s.Active, s.Sub = api.Unknown, api.Unknown; info.Lives() {
			s.Withdrawn = o.GetWithdrawn()
			s.PodUnready = o.GetPodUnready()
			return o
		}
		return nil
	case info.Incarnation != "" && o.GetIncarnation() != info.Incarnation:
		return nil
	}
	s.Reported, s.Withdrawn = true, o.GetWithdrawn()
	s.Load, s.Active, s.Sub = o.GetLoad(), o.GetActive(), o.GetSub()
	s.Hash, s.Ingress = unit.Hash(o.GetFile()), describeBackend(o)
	s.MainPID = o.GetMainPid()
	s.PodUnready = o.GetPodUnready()
	s.Result, s.ExitStatus, s.Reason = o.GetResult(), o.GetExitStatus(), o.GetReason()
	cause := o.Cause()
	s.ReasonKind = cause.Kind
	s.ReasonSubject = cause.Subject
	s.WaitingSince = fromMicros(o.GetWaitingSinceUnixUs())
	s.MainStarted = fromMicros(o.GetMainStartUnixUs())
	s.PreviousRun = time.Duration(o.GetPreviousRunMs()) * time.Millisecond
	s.Repeats = o.GetRepeats()
	s.Done, s.Health, s.HealthReason = o.GetGeneration(), o.GetHealth(), o.GetHealthReason()
	s.Watch = watchWords[o.GetWatch()]
	s.WatchReason = o.GetWatchReason()
	s.Frozen = o.GetFrozen()
	s.Untried = o.GetUntried()
	s.WatchUnknown = o.GetWatchUnknown()
	s.NotListening = o.GetNotListening()
	s.ListenerOverdue = o.IsListenerOverdue()
	s.Restarts, s.OOMKills, s.OutOfMemory = o.GetRestarts(), o.GetOomKills(), o.GetOutOfMemory()
	s.LastOOM = fromMicros(o.GetLastOomUnixUs())
	s.OOMPause = time.Duration(o.GetOomPauseMs()) * time.Millisecond
	s.DeadSince = fromMicros(o.GetDeadSinceUnixUs())
	s.OutputBlocked = o.GetOutputBlocked()
	s.Since, s.LastTrigger, s.NextTrigger = fromMicros(o.GetSinceUnixUs()), fromMicros(o.GetLastTriggerUnixUs()), fromMicros(o.GetNextTriggerUnixUs())
	return o
}

var watchWords = map[registry.WatchState]string{
	registry.WatchState_WATCH_OPEN:    api.WatchOpen,
	registry.WatchState_WATCH_PASSED:  api.WatchPassed,
	registry.WatchState_WATCH_DOUBTED: api.WatchDoubted,
	registry.WatchState_WATCH_FAILED:  api.WatchFailed,
}

// NotListening describes a backend that has neither a port nor a problem.
const NotListening = "not listening yet"

// describeBackend is [api.UnitState.Ingress].
func describeBackend(o *registry.Observed) string {
	switch b := o.GetBackend(); {
	case b.GetDraining() && o.GetWithdrawn():
		return "finishing its requests"
	case b != nil && b.Port == 0 && o.Active == "active":
		return cmp.Or(b.Problem, NotListening)
	}
	return ""
}

func fromMicros(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us)
}

// statesByUnit returns the states of a window's units on the machines that have them. begin are
// the filter's prefixes.
func (p Units) statesByUnit(w window, names filter, begin []string) map[unit.Name][]api.UnitState {
	states := map[unit.Name][]api.UnitState{}
	add := func(name unit.Name, s api.UnitState) { states[name] = append(states[name], s) }
	if len(begin) > prefixesMax {
		begin = []string{""}
	}
	for _, m := range p.MachinesWithUnits() {
		for _, some := range begin {
			if keys, ok := w.keys(string(m)+"/", some); ok {
				p.walk(keys, names, add)
			}
		}
	}
	return states
}

// walk reports the states of the units whose keys (machine and name) are in a range.
// It reads assignments and observations in step, since both are sorted by these keys:
// looking each one up would take longer.
func (p Units) walk(keys registry.Range, names filter, yield func(unit.Name, api.UnitState)) {
	under := func(prefix string) iter.Seq[registry.Record] {
		return p.View.Range(registry.Range{From: prefix + keys.From, To: prefix + keys.To})
	}
	add := func(at string, assigned, observed registry.Record) {
		m, name, ok := registry.CutMachineUnit(at)
		if !ok || !names.matches(name) || p.isStandIn(name) {
			return
		}
		if s, ok := p.unitState(m, assigned, observed); ok {
			yield(name, s)
		}
	}
	next, stop := iter.Pull(under(registry.ObservedPrefix))
	defer stop()
	observed, more := next()
	seen := func() string { return strings.TrimPrefix(observed.Key, registry.ObservedPrefix) }
	for assigned := range under(registry.AssignmentsPrefix) {
		at := strings.TrimPrefix(assigned.Key, registry.AssignmentsPrefix)
		for ; more && seen() < at; observed, more = next() {
			add(seen(), registry.Record{}, observed)
		}
		if !more || seen() != at {
			add(at, assigned, registry.Record{})
			continue
		}
		add(at, assigned, observed)
		observed, more = next()
	}
	for ; more; observed, more = next() {
		add(seen(), registry.Record{}, observed)
	}
}

// WhyNotReady returns why no client should be sent to a unit, even if there is no other.
func WhyNotReady(s api.UnitState) string {
	switch {
	case s.IsLost():
		return "its machine is dead"
	case s.Unclaimed:
		return "the cluster knows nothing of it"
	case s.Assigned == api.TargetGone:
		return "it is leaving this machine"
	case s.Withdrawn:
		return "it is about to be stopped"
	case s.Active == api.Unknown && s.Assigned == api.TargetLaunched:
		return s.PodUnready // whyAvoided handles this case
	case s.Active == "activating" || !s.Reported && s.Assigned == api.TargetLaunched:
		return "it is starting"
	case s.Active != "active" && s.Active != "reloading":
		return "it is " + cmp.Or(s.Active, "not started")
	case s.Frozen:
		return "it is frozen"
	case s.Health != "" && s.Health != "healthy":
		return "it is " + s.Health
	}
	return s.PodUnready
}

// InstanceOn returns the state of a unit's copy on a machine, and its file there.
func (p Units) InstanceOn(name unit.Name, m registry.MachineID) (api.UnitState, unit.Hash, bool) {
	assigned, _ := p.View.Get(registry.AssignmentKey(m, name))
	observed, _ := p.View.Get(registry.ObservedKey(m, name))
	s, ok := p.unitState(m, assigned, observed)
	if !ok {
		return s, "", false
	}
	return s, p.FileOfInstance(name, s.Hash, assigned), true
}

// FileOfInstance is the file of a unit's copy. During an update that is not the unit's newest
// file: it is the one that the machine has loaded, or else the one assigned to it.
func (p Units) FileOfInstance(name unit.Name, loaded unit.Hash, assigned registry.Record) unit.Hash {
	if _, there := p.View.Get(registry.FileKey(loaded)); there {
		return loaded
	}
	if a, err := registry.Decode[registry.Assignment](assigned); err == nil && a.GetFile() != "" {
		return unit.Hash(a.GetFile())
	}
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	return unit.Hash(u.GetFile())
}
