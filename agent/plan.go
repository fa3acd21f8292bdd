package agent

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Wanted is what the cluster wants of this machine.
type Wanted struct {
	// Frozen says why nothing may be done now; empty when all is well.
	Frozen string
	Units  map[unit.Name]Desired
	Needs  map[unit.Name]Needs
}

// Needs is what a unit's file and the hooks contribute to its plan.
type Needs struct {
	// Source is the file as it was submitted. File and DropIn are what systemd gets.
	Source, File, DropIn []byte
	// WantedBy and RequiredBy are from the file's [Install] section.
	WantedBy, RequiredBy []unit.Name
	Hooks                []hook.Step
	// Fenced has a binding if the unit may run only once in the cluster.
	Fenced fence.Permit
	// Schedule says where a timer continues; nil for other units.
	Schedule *schedule.Start
	// Service is the unit that a moving timer is to stop; empty: none.
	Service unit.Name
	// Runs are the jobs whose runs the unit's steps could end; see [Desired.SparesRun].
	Runs []unit.Name
	// SocketService is the service that a socket unit passes its sockets to; empty for other units.
	SocketService unit.Name
	// IsJob says that the wanted file is a job's.
	IsJob bool
}

// Desired is what the cluster wants of one unit here.
type Desired struct {
	File       unit.Hash
	Target     registry.Target // LOADED, LAUNCHED or GONE
	Generation uint64
	Restart    uint64 // the generation that asks for a restart; 0 none
	// AllowUnknown lets systemd ignore what it doesn't know in the file.
	AllowUnknown bool
	// VerifiedBy is the version of the systemd that accepted the file as it is
	// when it was submitted; empty when none was asked.
	VerifiedBy string
	// Secrets are the revisions of its secrets, for those that the cluster has.
	Secrets hook.Revisions
	// Reload is the generation that brought nothing new but Secrets; 0 none.
	Reload uint64
	// TimerMoves says, with GONE, that the unit is a timer that goes on elsewhere.
	TimerMoves bool
	// SparesRun says that a job's run under way is to finish first.
	SparesRun bool
	// Images has the digests that the unit's images are to have, as digestList writes
	// them; empty while they are not known. A change of them alone needs no step: they
	// count from the next start.
	Images string
	// Origin says which unit of this name the generations belong to.
	Origin registry.Origin
	// Pooled, with spaces between the names, and Fenced are as in its assignment.
	Pooled string
	Fenced bool
	// Held is as in hook.Unit. The hook notices its end by itself.
	Held bool
	// Carries is as in hook.Unit. The hook notices its end by itself, too.
	Carries bool
	// KeptHostName, Recreate and VolumeSeries are as in hook.Unit. They count from the next start.
	KeptHostName string
	Recreate     uint64
	VolumeSeries uint32
	// ClosesPorts and GuardedPorts are as in its assignment.
	ClosesPorts  bool
	GuardedPorts hook.Ports
	// StopSnapshot is as in its assignment.
	StopSnapshot string
	// Watch is how long each run is checked closely; see [hook.Watcher].
	Watch time.Duration
}

// same says whether two orders lead to the same steps now.
func (d Desired) same(other Desired) bool {
	d.Images, d.Origin, d.Held = other.Images, other.Origin, other.Held
	d.Carries = other.Carries
	d.KeptHostName = other.KeptHostName
	d.Recreate = other.Recreate
	d.VolumeSeries = other.VolumeSeries
	d.ClosesPorts = other.ClosesPorts
	d.GuardedPorts = other.GuardedPorts
	d.StopSnapshot = other.StopSnapshot
	d.Watch = other.Watch
	return d == other
}

// Observed is what this machine has of one unit.
type Observed struct {
	// File is the hash of the unit file in the cluster's own directory, empty
	// when there is none. Drop-ins don't count.
	File unit.Hash
	// Ours says that the file was written by an agent.
	Ours bool
	// Taken is the path by which the machine has this name for itself.
	Taken string
	// Loaded says that the service manager has the unit in memory.
	Loaded bool
	// Active is systemd's ActiveState, empty when it isn't loaded.
	Active string
	// AwaitsRestart says that it has exited, and that the service manager will start it again.
	AwaitsRestart bool
	// StaleDropIn says that another drop-in would be written today, or the file
	// rendered to another text.
	StaleDropIn bool
	// Unfenced says that it is to be fenced for its volumes, or to have them mounted, and that its
	// drop-in is from before.
	Unfenced bool
	// Granted says that its drop-in binds it to the lease of its volumes.
	Granted bool
	// StopsFirst is as in hook.Needs.
	StopsFirst bool
	// Wakes says that a request of the ingress can start it at any moment, through its socket.
	Wakes bool
	// Socket is the socket or path unit that starts it, even if that has failed; empty unless it is launched.
	Socket unit.Name
	// Starters is only known while a generation has yet to be carried out, and so is Job.
	Starters
	// Job says that a run of it is to go on to its end.
	Job bool
	// WasLoaded says that the last generation that was begun or carried out only asked to load it.
	WasLoaded bool
	// Cut says that a step has ended its run, and that it was not started since.
	Cut bool
	// OtherImages says that its file doesn't have the digests that its images are to have.
	OtherImages bool
	// Done and Restarted are the last generations that were carried out, Begun
	// the last one whose start or restart the service manager has accepted.
	Done, Restarted, Begun uint64
	// Asked is the generation of a job whose Start got no answer; 0: none.
	Asked uint64
	// Secrets are those of the last generation begun or carried out.
	Secrets hook.Revisions
	// SameOwnSecrets says that the wanted secrets differ at most in the one for backups, which the unit doesn't get.
	SameOwnSecrets bool
	// Reloads says that a reload gives it the current values of its secrets.
	Reloads bool
	// Outlived says that the registry was restored since Done was carried out, and may
	// know less of the unit than this machine does.
	Outlived bool
	// Again says why it is to be started once more, though its generation is
	// carried out or begun; empty when it isn't.
	Again string
	// Killed says that its processes were killed, though systemd may still show it as running.
	Killed bool
	// Restart says that Again holds even though it runs.
	Restart bool
	// Worked says that its run of the generation that is to be gone has ended well.
	Worked bool
}

func (o Observed) running() bool { return running(o.Active) }

// toStop says that a unit has to be stopped for it not to run: it runs, or
// systemd was told to start it and its end was not awaited. A start that waits for
// its turn doesn't show in the unit's state.
func (o Observed) toStop() bool { return o.running() || max(o.Begun, o.Asked) > o.Done }

// running says so of an ActiveState.
func running(active string) bool {
	return active != "" && active != "inactive" && active != "failed"
}

// Verb is what a step does.
type Verb string

const (
	HoldRuns    Verb = "hold-runs"    // keep jobs from starting, until the step's context ends
	AwaitRuns   Verb = "await-runs"   // until none of these jobs is at work
	Stop        Verb = "stop"         // and wait until that is done
	ResetFailed Verb = "reset-failed" // so that a failed unit can be unloaded
	Verify      Verb = "verify"       // that this machine's systemd accepts the file as it is, unless the same version did
	RunHook     Verb = "hook"         // have a hook carry out its step
	Write       Verb = "write"        // unit file and drop-in
	Check       Verb = "check"        // that this file is what is loaded; reloads if it is not
	Start       Verb = "start"        // and wait for the result
	Restart     Verb = "restart"      // and wait for the result
	Reload      Verb = "reload"       // and wait for the result; a unit that can't is restarted
	Reopen      Verb = "reopen"       // a socket or path, if the failures of its service have closed it
	StopService Verb = "stop-service" // of a socket that is about to start, if it runs
	Remove      Verb = "remove"       // unit file and drop-in
	Unload      Verb = "unload"       // have the service manager forget a removed file that others still refer to
	Done        Verb = "done"         // the generation is carried out
	Gone        Verb = "gone"         // nothing of the unit is left
)

// Action is one step of a plan.
type Action struct {
	Verb    Verb
	Unit    unit.Name
	Desired Desired
	Reason  string
	// Hook is the step that RunHook stands for.
	Hook hook.Step
	// File and DropIn are what Write writes; an empty DropIn means none. WantedBy and
	// RequiredBy are the units that are to pull this one in, unless they are the machine's
	// own. Verify looks at File, as it was submitted.
	File, DropIn         []byte
	WantedBy, RequiredBy []unit.Name
	// Fenced and Schedule are those of the unit's Needs, for a Start or Restart. A Write has Fenced, too.
	Fenced   fence.Permit
	Schedule *schedule.Start
	// Awaits says, for a Start, that it only joins one that is under way.
	Awaits bool
	// Cuts says, for a Stop, that the unit ran when it was planned.
	Cuts bool
	// AskResult says, for a Stop, to find out whether the unit's last start had ended well
	// before: a job that has done its work isn't run again where it goes.
	AskResult bool
	// Runs are the jobs of a HoldRuns or AwaitRuns.
	Runs []unit.Name
	// Worked says, for a Gone, that this was known when it was planned.
	Worked bool
}

func (a Action) String() string {
	switch a.Verb {
	case Write:
		return fmt.Sprintf("%s %s@%s", a.Verb, a.Unit, a.Desired.File.Short())
	case RunHook:
		return a.Hook.Name
	case Done:
		return fmt.Sprintf("%s %s generation %d", a.Verb, a.Unit, a.Desired.Generation)
	default:
		return fmt.Sprintf("%s %s", a.Verb, a.Unit)
	}
}

// Plan returns the steps that turn observed into what is wanted, each unit's
// in the order to run them, units sorted by name. Units may proceed side by
// side. It does no I/O and reads no clock: equal inputs give equal plans.
//
// A unit that is observed but not wanted is left alone, whatever it does.
func Plan(wanted Wanted, observed map[unit.Name]Observed) []Action {
	if wanted.Frozen != "" {
		return nil
	}
	var steps []Action
	for _, name := range slices.Sorted(maps.Keys(wanted.Units)) {
		own := planUnit(name, wanted.Units[name], observed[name], wanted.Needs[name])
		if steps == nil {
			steps = own
			continue
		}
		steps = append(steps, own...)
	}
	return steps
}

// TakenBy returns the path by which the machine has a unit's name for itself,
// so that it can't be used here, or nothing. unitDir is where agents write
// unit files: one there that no agent wrote is somebody else's, too, unless it
// is exactly the file that is wanted.
func TakenBy(want Desired, has Observed, name unit.Name, unitDir string) string {
	switch {
	case has.Taken != "" && !has.Ours:
		return has.Taken
	case has.File != "" && !has.Ours && has.File != want.File:
		return unitDir + "/" + string(name)
	}
	return ""
}

// Fresh says whether a generation has yet to be carried out. One that went back
// belongs to another unit of the same name when its file differs, and nothing new
// when it doesn't, or when the registry was restored since.
func Fresh(want Desired, has Observed) bool {
	return want.Generation > has.Done || want.Generation < has.Done && want.File != has.File && !has.Outlived
}

// planUnit is Plan for one unit.
func planUnit(name unit.Name, want Desired, has Observed, needs Needs) []Action {
	p := planner{name: name, want: want, has: has, needs: needs}
	p.plan()
	p.freeSockets()
	p.prepare()
	p.spareRuns()
	return p.steps
}

// indexOf is the place of the first step with one of the verbs, or -1.
func indexOf(steps []Action, verbs ...Verb) int {
	for i := range steps {
		if slices.Contains(verbs, steps[i].Verb) {
			return i
		}
	}
	return -1
}

type planner struct {
	name  unit.Name
	want  Desired
	has   Observed
	needs Needs
	steps []Action
}

func (p *planner) add(v Verb, reason string) *Action { return p.insert(len(p.steps), v, reason) }

// insert returns the new step, for the caller to complete before it adds another.
func (p *planner) insert(at int, v Verb, reason string) *Action {
	if p.steps == nil {
		p.steps = make([]Action, 0, 4) // what a new unit takes
	}
	s := Action{Verb: v, Unit: p.name, Desired: p.want, Reason: reason}
	switch n := &p.needs; v {
	case Verify:
		s.File = n.Source
	case Write:
		s.File, s.DropIn, s.WantedBy, s.RequiredBy = n.File, n.DropIn, n.WantedBy, n.RequiredBy
		s.Fenced = n.Fenced
	case Start, Restart:
		s.Fenced, s.Schedule = n.Fenced, n.Schedule
	}
	p.steps = slices.Insert(p.steps, at, s)
	return &p.steps[at]
}

// prepare puts the hooks' steps and the verification of a new file in their places. All of
// them come before the unit is stopped, so that one that fails leaves it running.
func (p *planner) prepare() {
	if len(p.steps) == 0 {
		p.insertHooks(0, hook.Idle)
		return
	}
	p.insertHooks(max(0, slices.IndexFunc(p.steps, func(s Action) bool { return s.Verb != Write })), hook.AnyChange)
	if start := indexOf(p.steps, Start, Restart); start >= 0 {
		if indexOf(p.steps, Stop, Restart) >= 0 {
			start = 0
		}
		p.insertHooks(start, hook.BeforeStart)
		p.insertHooks(0, hook.Precondition)
	}
	if indexOf(p.steps, Write) >= 0 {
		p.insert(0, Verify, "its file is new here")
	}
}

func (p *planner) insertHooks(at int, when hook.When) {
	for _, s := range p.needs.Hooks {
		if s.When == when {
			p.insert(at, RunHook, s.Reason).Hook = s
			at++
		}
	}
}

// cuts says that a stop now would end a run.
func (p *planner) cuts() bool { return p.has.running() && p.has.Active != "deactivating" }

func (p *planner) plan() {
	if p.want.Target == registry.Target_GONE {
		p.gone()
		return
	}
	if TakenBy(p.want, p.has, p.name, "") != "" {
		return
	}
	if !Fresh(p.want, p.has) {
		// Carried out: a unit that ended, failed or was stopped by hand since
		// then is left that way. Only a lost file is written again.
		if p.has.File == "" && !p.has.Loaded {
			p.add(Write, "its file is missing")
		} else if p.has.Unfenced && p.has.File == p.want.File && !p.has.toStop() { // a timer may start it
			p.add(Write, "its volumes have a standby now")
			p.add(Check, "the loaded unit must match its file")
		}
		switch {
		case p.has.Again != "":
			p.again()
		case p.want.Generation < p.has.Done: // otherwise the next change would look like one that was carried out
			p.add(Done, "the cluster store was restored, and generations continue from it")
		}
		return
	}
	switch p.want.Target {
	case registry.Target_LAUNCHED:
		p.launched()
	case registry.Target_LOADED:
		p.loaded()
	default:
		return // a target this software does not know
	}
	p.add(Done, fmt.Sprintf("generation %d is carried out", p.want.Generation))
}

// onlySecrets says that only the values of its secrets have changed since the last
// generation that was carried out.
func (p *planner) onlySecrets() bool {
	return p.want.Reload == p.want.Generation && p.has.Done+1 == p.want.Generation && p.has.File == p.want.File
}

// again starts a unit that was stopped because of another one.
func (p *planner) again() {
	stopped := !p.has.running() || p.has.Active == "deactivating"
	// Since a restore of the registry, the file may be a newer one than is wanted, and stays so until
	// the unit's next change. The unit goes on as it was.
	hasFile := p.has.File != "" || len(p.steps) > 0 // it is to be written
	switch {
	case p.want.Target != registry.Target_LAUNCHED || !hasFile && !p.has.Outlived:
	case stopped:
		p.add(Start, p.has.Again)
	case p.has.Restart && p.has.StopsFirst:
		if p.has.Unfenced {
			p.rewrite(p.has.Again)
		} else {
			p.add(Stop, p.has.Again).Cuts = p.cuts()
		}
		p.add(Start, p.has.Again)
	case p.has.Restart:
		p.add(Restart, p.has.Again)
	}
	p.add(Done, "it is where it should be again")
}

func (p *planner) gone() {
	const reason = "it should be removed from this machine"
	if p.has.Ours {
		if p.has.toStop() {
			stop := p.add(Stop, reason)
			stop.AskResult = p.has.Begun != 0 && p.has.Begun == p.want.Generation
			stop.Cuts = p.cuts()
		}
		if p.has.Loaded {
			p.add(ResetFailed, reason)
		}
		p.add(Remove, reason)
		if p.has.AtAnyTime {
			const why = "its socket or path unit must not start it again"
			p.add(Unload, why)
			p.add(Stop, why)
			p.add(ResetFailed, why)
		}
		// A timer that moves stops its own service, once it can't start it any more: only
		// then is it known whether the run is to be repeated, and the two never overlap.
		if p.needs.Service != "" {
			p.add(Stop, "its timer moves").Unit = p.needs.Service
		}
	}
	p.add(Gone, reason).Worked = p.has.Worked
}

// stopWoken follows the change of a service that a request or an event can start between two steps.
func (p *planner) stopWoken() {
	if p.has.Wakes || p.has.AtAnyTime {
		p.add(Stop, "its old version may have been started meanwhile")
	}
}

// freeSockets stops the service of a socket unit that is to start. systemd refuses that start while the service
// runs, which also holds on to the old sockets.
func (p *planner) freeSockets() {
	at := indexOf(p.steps, Start, Restart)
	if p.needs.SocketService == "" || at < 0 || p.steps[at].Awaits {
		return
	}
	if restart := p.steps[at]; restart.Verb == Restart { // a request must not wake the service in between
		p.steps[at].Verb = Start
		p.insert(at, Stop, restart.Reason).Cuts = p.cuts()
		at++
	}
	p.insert(at, StopService, "its socket is opened anew").Unit = p.needs.SocketService
}

// hasNewSecrets says that the unit was given other secrets than it is to have.
func (p *planner) hasNewSecrets() bool {
	isKnown := p.has.Ours && max(p.has.Done, p.has.Begun) > 0
	return isKnown && p.want.Secrets != p.has.Secrets && !p.has.SameOwnSecrets
}

// reopenSocket lets a rollback or a repair bring a socket-activated service back.
func (p *planner) reopenSocket() {
	if p.has.Socket != "" {
		p.add(Reopen, "its service gets another try").Unit = p.has.Socket
	}
}

func (p *planner) launched() {
	const reason = "it should be launched"
	runsUnanswered := p.has.Asked == p.want.Generation && p.has.running()
	begun := (p.has.Begun == p.want.Generation || runsUnanswered) && p.has.File == p.want.File
	restart, why := p.want.Restart > max(p.has.Restarted, p.has.Begun), "a restart was requested"
	if !restart && p.hasNewSecrets() {
		restart, why = true, "its secrets changed"
	}
	if p.has.Cut && p.has.AtAnyTime {
		restart = true
		why = "its old version may have been started during an interrupted change"
	}
	if p.has.Killed {
		restart = true
		why = "it was killed while it belonged to another machine"
	}
	restart = restart && p.has.File != "" && !begun
	switch {
	case p.has.File == "":
		p.rewrite("it is new here")
	case p.has.File != p.want.File:
		p.rewrite("its file changed")
		if isWithdrawn := p.has.Wakes && p.has.toStop(); !isWithdrawn {
			p.stopWoken()
		}
	case restart && p.onlySecrets() && p.has.Active == "active" && p.has.Reloads && !p.has.StaleDropIn:
		p.add(Reload, why)
		return
	case restart && p.has.running() && !p.has.StaleDropIn:
		if p.has.AwaitsRestart { // only in this state does systemd keep its count of restarts
			p.add(ResetFailed, why)
		}
		if p.has.StopsFirst {
			p.add(Stop, why).Cuts = p.cuts()
			break
		}
		p.add(Restart, why)
		return
	case restart && p.has.running():
		p.rewrite(why + ", and its drop-in is out of date")
		if !p.has.Wakes {
			p.stopWoken()
		}
	case p.has.Active == "activating":
		p.add(Start, "it is starting; its result is awaited").Awaits = begun && p.has.Again == ""
		return
	case p.has.running() && p.has.Active != "deactivating":
		return
	case begun && !p.has.running() && p.has.Again == "":
		return // it ended, or failed, while nobody was looking: that was its run
	case p.onlySecrets() && !p.has.running() && p.has.Active != "failed":
		return // it has done its work, or was stopped by hand
	case p.has.StaleDropIn:
		p.rewrite("its drop-in is out of date")
	case p.has.Active == "failed":
		p.add(ResetFailed, reason)
	}
	p.reopenSocket()
	p.add(Start, reason)
}

// rewrite puts the wanted file in place of what is there. systemd reads a file
// when it loads a unit, so one that is loaded is unloaded first; that spares a
// reload of everything. There is nothing to wait for: systemd drops an unused unit
// before it reads the next call, and one that others refer to stays until Check reloads.
func (p *planner) rewrite(reason string) {
	if p.has.toStop() {
		p.add(Stop, reason).Cuts = p.cuts()
	}
	if p.has.Loaded {
		p.add(ResetFailed, reason)
	}
	p.add(Write, reason)
	// Another unit that names this one may make systemd load the old file at
	// any moment before the new one is written.
	if (p.has.Loaded || p.has.File != "") && p.want.Target == registry.Target_LAUNCHED {
		p.add(Check, "the loaded unit must match its file")
	}
}
