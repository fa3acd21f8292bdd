package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/calls/problems"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// Problem is what a person should look at, and the command to begin with.
type Problem struct {
	About string `json:"about"`
	What  string `json:"what"`
	Next  string `json:"next"`
	Bad   bool   `json:"bad,omitempty"` // it doesn't work at all
	// Unit or Machine is set if About is one.
	Unit    unit.Name          `json:"unit,omitempty"`
	Machine registry.MachineID `json:"machine,omitempty"`
	// Subject is the same from the problem's beginning to its end, whatever its text says, and no
	// other problem has it. Kind tells apart the states that it can go through meanwhile.
	Subject string `json:"subject,omitempty"`
	Kind    string `json:"-"`
	// Unknown says that it stands for problems that could not be listed.
	Unknown bool `json:"-"`
	// Undecided says that the outcome is not known yet. It is worth no message, and doesn't end an
	// earlier problem with its Subject.
	Undecided bool `json:"undecided,omitempty"`
	// Doubtful says that it is Undecided because a stranger could have caused it. It is only shown.
	Doubtful bool `json:"doubtful,omitempty"`
	// Patience is how long it may stay Undecided before it is worth a message; zero: for ever.
	Patience time.Duration `json:"-"`
	// Urgent says that its message waits for no further findings.
	Urgent bool `json:"-"`
	// Cause is the Subject of the problem that explains it, if there is such a problem.
	Cause string `json:"cause,omitempty"`
	// Absent says that its Machine doesn't answer. No other problem of a machine is a Cause.
	Absent bool `json:"absent,omitempty"`
	// Outage says that it is about a site that visitors can't use.
	Outage bool `json:"-"`
	// Users are the units of the volume that it is about.
	Users []unit.Name `json:"-"`
	// usersRun says that the problem does not keep Users from running, even if it is Bad.
	usersRun bool
	// Restores and DeadHolder are as in [api.CopyProblem].
	Restores   bool   `json:"-"`
	DeadHolder string `json:"-"`
	// Member is set for a unit of a set that fails, or was rolled back.
	Member SetMember `json:"member,omitzero"`
	// ID and Acknowledged are set by [Problem.Marked]. An acknowledged problem is shown, but does not count.
	ID           problems.ID               `json:"id,omitempty"`
	Acknowledged *problems.Acknowledgement `json:"acknowledged,omitempty"`
	// extent stands for What in the ID, if that text changes while the problem does not.
	extent string
}

// progressMax is how long a start may take, with its pulls, before it is worth a message.
const progressMax = 5 * time.Minute

// quickStartMax is how long a unit may wait for its first passed health check without being listed.
const quickStartMax = 15 * time.Second

// kindRun is the Kind of a unit that fails, is unhealthy or keeps restarting.
const kindRun = ""

// IsAboutRun reports whether it says that a unit fails, is unhealthy or keeps restarting.
func (p Problem) IsAboutRun() bool {
	return p.Subject == unitSubject(p.Unit) && p.Kind == kindRun && !p.Undecided
}

// OfUnit says what is wrong with a unit; false when nothing is.
func OfUnit(u api.Unit, now time.Time) (Problem, bool) {
	name := shortName(u.Name)
	t := Problem{About: name, Unit: u.Name, Next: "clusterctl journal " + name, Subject: unitSubject(u.Name)}
	rolledBack := false
	var failed, unwell, looping, starting []string
	var progress registry.Reason
	restarts := uint32(0)
	for _, s := range u.States {
		host := hostOf(s)
		restarts = max(restarts, s.Restarts)
		runsUnhealthy := s.Active == "active" && s.Health == "unhealthy"
		switch isProgress := s.Cause().IsProgress(); {
		case s.Active == "failed":
			failed = append(failed, host)
			t.What = endedWith(s)
		case s.Cause().Kind == registry.KindRun && !runsUnhealthy: // it works, with its previous version
		case isProgress && !runsUnhealthy:
			starting = append(starting, host)
			progress = s.Cause()
		case s.Reason != "" && !isProgress:
			failed = append(failed, host)
			t.What = s.Reason
		case s.Frozen:
			unwell = append(unwell, host)
			t.What = "it is frozen, and gets no calls"
			t.Next = "clusterctl thaw " + name
		case s.Health == "unhealthy":
			unwell = append(unwell, host)
			t.What = s.HealthReason
		case s.Sub == "auto-restart", s.Restarts >= restartsMany && now.Sub(s.Since) < recoveryTime(s):
			looping = append(looping, host)
			t.What = endedWith(s)
		case s.WatchReason != "":
			unwell = append(unwell, host)
			t.What = s.WatchReason
		case s.ListenerOverdue:
			unwell = append(unwell, host)
			t.What = deploy.ListenerOverdue
		case startsSlowly(s, now):
			starting = append(starting, host)
			progress = registry.Reason{Text: whyNotReady(s)}
		}
	}
	say := func(word string, on []string) {
		t.What = strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", word, strings.Join(on, ", "), t.What), ": ")
	}
	switch {
	case u.Broken != "":
		t.What, t.Next, t.Bad = "its record can't be read: "+u.Broken, "replace it with its unit file: clusterctl submit --replace FILE", true
		t.Kind = "broken"
	case u.Pending != nil:
		t.What, t.Next, t.Bad = "pending: "+u.Pending.Text, "clusterctl explain "+name, len(u.States) == 0
		t.Kind = "pending"
		if len(u.States) == 1 && deploy.OutOfReach(u.States[0].MachineIs) {
			_, t.Bad = strandedOn(u)
			t.Cause = machineSubject(u.States[0].Machine)
		}
	case len(failed) > 0:
		say("failed", failed)
		t.Bad = true
	case u.Failure != "":
		t.What, t.Bad = "its run failed: "+u.Failure, true
	case len(unwell) > 0:
		say("unhealthy", unwell)
		t.Bad = true
	case len(looping) > 0:
		say("keeps restarting", looping)
		if restarts > 1 {
			t.What += fmt.Sprintf(" (%d times so far)", restarts)
		}
	case progress.Kind == registry.KindRecovery:
		t = awaitsSecondMachine(t, progress, strings.Join(starting, ", "))
	case len(starting) > 0:
		t = inProgress(t, progress, strings.Join(starting, ", "))
		t = unlessStuck(t, u, now)
	case AwaitsRepair(u):
		t.What, t.Next = fmt.Sprintf("version %d was rolled back: %s", u.Rollout.Number, u.Rollout.Failed), "clusterctl history "+name
		t.Kind = fmt.Sprint("rolled back ", u.Rollout.Number)
		rolledBack = true
	default:
		return Problem{}, false
	}
	t.extent = extentOfUnit(u, failed, unwell, looping, starting)
	if u.Set != "" && (rolledBack || t.IsAboutRun()) {
		t.Member = SetMember{Set: u.Set, Changed: u.Changed, RolledBack: rolledBack}
	}
	return t, true
}

// inProgress completes the problem of a unit whose start is under way on some machines.
func inProgress(t Problem, reason registry.Reason, on string) Problem {
	t.Undecided = true
	if awaited := reason.Subject; reason.Kind == registry.KindDependency { // if anything is broken, it is the dependency
		t.What = fmt.Sprintf("not started on %s: %s (depends_on), for up to %.0f minutes", on, reason.Text, registry.DependencyWaitMax.Minutes())
		t.Next, t.Cause = "clusterctl status "+awaited, unitSubject(unit.Name(awaited))
		return t
	}
	t.What = "is still starting on " + on + ": " + reason.Text
	t.Next = "wait for it; see clusterctl status " + t.About
	t.Kind = kindStarting
	t.Patience = progressMax
	return t
}

// awaitsSecondMachine completes the problem of a unit that the first of two machines holds back.
func awaitsSecondMachine(t Problem, reason registry.Reason, on string) Problem {
	second := phrase.ShellWord(reason.Subject)
	t.What = "not started on " + on + ": " + reason.Text
	t.Next = "bring " + second + " back; or if it is off and was not recovered: clusterctl machine confirm-dead " + second
	t.Kind = "recovery"
	t.Bad = true
	return t
}

// strandedOn returns a state of a unit that should run, but is only on dead machines.
func strandedOn(u api.Unit) (api.UnitState, bool) {
	shouldRun := u.Target == api.TargetLaunched && !u.Finished
	isElsewhere := slices.ContainsFunc(u.States, func(s api.UnitState) bool { return !s.IsLost() })
	if !shouldRun || isElsewhere || len(u.States) == 0 {
		return api.UnitState{}, false
	}
	return u.States[0], true
}

// IsStranded reports whether a unit should run, but is only on dead machines.
func IsStranded(u api.Unit) bool {
	_, stranded := strandedOn(u)
	return stranded
}

func hostOf(s api.UnitState) string { return cmp.Or(s.Hostname, s.Machine.Short()) }

func shortName(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") }

func machineSubject(id registry.MachineID) string { return "machine " + string(id) }

func unitSubject(name unit.Name) string { return "unit " + string(name) }

// Undecided returns the units of which it is not known yet whether they work: a job during its run,
// a service that is starting, and a unit whose machine is not heard from.
func Undecided(units []api.Unit) (all []Problem) {
	for _, u := range units {
		if slices.ContainsFunc(u.States, func(s api.UnitState) bool {
			return s.Active == "activating" || s.Active == api.Unknown || whyNotReady(s) != ""
		}) {
			all = append(all, Problem{Subject: unitSubject(u.Name), Undecided: true})
		}
	}
	return all
}

// OfOldSecrets says that a unit lacks the current revisions of secrets; false if it has them, or is
// on no machine.
func OfOldSecrets(u api.Unit) (Problem, bool) {
	if len(u.OldSecrets) == 0 || len(u.States) == 0 {
		return Problem{}, false
	}
	t := Problem{About: strings.TrimSuffix(string(u.Name), ".service"), Unit: u.Name, What: "has an old revision of the secret " + u.OldSecrets[0],
		Next: "set the current value again: clusterctl secret set " + u.OldSecrets[0], Subject: "secrets of " + string(u.Name)}
	if len(u.OldSecrets) > 1 {
		t.What = "has old revisions of the secrets " + phrase.SomeOf(u.OldSecrets)
	}
	if u.Set != "" {
		t.Next = "apply its set again: clusterctl apply --set " + phrase.ShellWord(u.Set) + " DIRECTORY"
	}
	return t, true
}

// A unit that was restarted this often, and this recently, does not count as healthy
// even if it is running.
const (
	restartsMany   = 3
	restartsWithin = 10 * time.Minute
)

// endedWith says how a unit's program ended last, if that is known.
func endedWith(s api.UnitState) string {
	switch {
	case s.OutOfMemory:
		return "out of memory"
	case s.Result == "exit-code" && s.ExitStatus != 0:
		return fmt.Sprintf("exit status %d", s.ExitStatus)
	case s.Result == "success":
		return ""
	}
	return s.Result
}

// diskNearlyFull is the percentage from which a disk is worth a second notification.
const diskNearlyFull = 95

// OfMachine says what is wrong with a machine; false when nothing is.
func OfMachine(m api.Machine) (Problem, bool) {
	name := cmp.Or(m.Hostname, m.ID.Short())
	t := Problem{About: name, Machine: m.ID, What: m.State, Next: "clusterctl events " + name, Subject: machineSubject(m.ID), Kind: m.State,
		Absent: m.State != api.StateAlive}
	if m.Why != "" {
		t.What += ": " + m.Why
	}
	switch {
	case m.State != api.StateAlive && m.Reboot != nil && m.Reboot.Phase == api.RebootDown && m.Reboot.Failed == "":
		t.What, t.Next, t.Undecided = "is down for its reboot", "wait for it; see clusterctl events "+name, true
	case m.State == api.StateDead:
		t.Next, t.Bad = "bring it back, or if it is permanently gone: clusterctl machine remove "+name, true
	case m.State == api.StateAway && m.Drain:
		t.Next = "start clusterd there; then, to place units there again: clusterctl machine restore " + name
	case m.State == api.StateAway:
		t.Next = "start clusterd there, or move its units away: clusterctl machine drain " + name
	case m.MemberFault != "":
		t.What, t.Bad, t.Kind = FaultNote(m), true, "etcd"
		t.Next = "see clusterctl help cluster-store; if it doesn't recover, let another machine take over: clusterctl machine demote " + name
	case m.Member && m.Choice == api.Unwilling:
		t.What, t.Next = "it has Control=no, and is still a control machine", "add a machine that can take its place: clusterctl token create"
		t.Kind = "unwilling"
	case m.DiskPercent != 0:
		t.What, t.Next = FaultNote(m), "free disk space there; "+phrase.FreeImages
		if m.DiskUsers != "" {
			t.What += "; its largest users: " + m.DiskUsers
		}
		if t.Kind = "disk"; m.DiskPercent >= diskNearlyFull {
			t.Kind = "disk nearly full"
		}
	case m.Damaged:
		t.Next = "clusterctl machine restore " + name
	case m.RegistryCopyFault != "":
		t.What, t.Kind = "its copy of the registry is not kept up to date: "+strings.Map(phrase.Printable, m.RegistryCopyFault), "registry copy"
		t.Next = "see clusterctl help cluster-store"
	case m.State == api.StateAlive && m.Why == "":
		return Problem{}, false
	}
	t.extent = extentOfMachine(m)
	return withCertificate(t, m, time.Now()), true
}

// OfPaths returns the network paths that a machine has found closed.
func OfPaths(m api.Machine) (all []Problem) {
	name := cmp.Or(m.Hostname, m.ID.Short())
	for _, f := range m.PathFaults {
		all = append(all, Problem{About: name, Machine: m.ID, What: strings.Map(phrase.Printable, f.What),
			Next: "on " + name + ": " + strings.Map(phrase.Printable, f.Fix), Subject: "path " + string(m.ID) + " " + f.Kind})
	}
	return all
}

// ofGaps returns the protections that don't hold because of a machine.
func ofGaps(m api.Machine) (all []Problem) {
	for _, g := range m.Gaps {
		all = append(all, Problem{About: cmp.Or(m.Hostname, m.ID.Short()), Machine: m.ID, What: strings.Map(phrase.Printable, g.What),
			Next: g.Fix, Subject: "protection " + string(m.ID) + " " + g.Kind})
	}
	return all
}

// List are those of a cluster, the worst first.
func List(machines []api.Machine, units []api.Unit, now time.Time) []Problem {
	var all []Problem
	for _, m := range machines {
		if t, ok := OfMachine(m); ok {
			all = append(all, withUniqueName(t, machines))
		}
		all = append(all, OfPaths(m)...)
		all = append(all, ofGaps(m)...)
	}
	for _, u := range units {
		if t, ok := OfUnit(u, now); ok {
			all = append(all, t)
		}
		if t, ok := OfOldSecrets(u); ok {
			all = append(all, t)
		}
		all = append(all, ofOpenAccess(u)...)
	}
	var bad, others []Problem
	for _, t := range all {
		if t.Bad {
			bad = append(bad, t)
		} else {
			others = append(others, t)
		}
	}
	return append(bad, others...)
}

// withUniqueName puts a machine's ID into its next step, if a replacement has the same host name.
func withUniqueName(t Problem, machines []api.Machine) Problem {
	isNamesake := func(m api.Machine) bool { return m.ID != t.Machine && strings.EqualFold(m.Hostname, t.About) }
	if command, named := strings.CutSuffix(t.Next, " "+t.About); named && slices.ContainsFunc(machines, isNamesake) {
		t.Next = command + " " + string(t.Machine)
	}
	return t
}

// FaultNote says what is wrong with a machine that runs; empty: nothing.
func FaultNote(m api.Machine) string {
	switch {
	case m.MemberFault != "":
		return "etcd: " + m.MemberFault
	case m.DiskPercent != 0 && m.DiskInodes:
		return fmt.Sprintf("disk %d%% full (inodes)", m.DiskPercent)
	case m.DiskPercent != 0:
		return fmt.Sprintf("disk %d%% full", m.DiskPercent)
	}
	return ""
}

// OfCopies puts a problem with a replicated volume in words.
func OfCopies(p api.CopyProblem) Problem {
	t := Problem{About: "volume " + p.Volume, What: p.What, Next: p.Next, Bad: p.Bad, Subject: "copies " + p.Volume + " " + p.Kind,
		Undecided: p.Kind == volumeop.ProblemKind, Users: p.Units, Restores: p.Restores, DeadHolder: p.DeadHolder}
	t.extent = extentOfCopies(p)
	if strings.Contains(p.Volume, ", ") {
		t.About = "volume group " + p.Volume
	}
	if p.Kind == "fewer confirm" || p.Kind == "none confirms" || p.Kind == "paused" { // states of one problem
		t.usersRun = true
		t.Urgent = p.Bad && p.Kind == "none confirms" // a lapse
		t.Subject, t.Kind = "copies "+p.Volume+" confirm", p.Kind
	}
	// Only its own machine explains the problem of one copy.
	for _, kind := range []string{"standby ", "room ", "pool ", "scrub ", "damaged snapshots ", "kept "} {
		if rest, ok := strings.CutPrefix(p.Kind, kind); ok {
			machine, _, _ := strings.Cut(rest, " ")
			t.Cause = machineSubject(registry.MachineID(machine))
		}
	}
	return t
}

// OfData puts a problem with data in words.
func OfData(p api.DataProblem) Problem {
	var units, on []string
	for _, name := range p.Units {
		units = append(units, strings.TrimSuffix(string(name), ".service"))
	}
	for _, m := range p.On {
		on = append(on, cmp.Or(m.Hostname, m.Machine.Short()))
	}
	from := ""
	if p.From != nil {
		from = cmp.Or(p.From.Hostname, p.From.Machine.Short())
	}
	name := phrase.ShellWord(p.Volume)
	subject := fmt.Sprint("data ", p.Kind, " ", p.Volume, " ", from)
	if p.Kind == api.DataDuplicate {
		return Problem{About: "volume " + p.Volume, Subject: subject,
			What: fmt.Sprintf("exists on %d machines (%s), each with its own data; it is named by %s", len(on), phrase.SomeOf(on), phrase.SomeOf(units)),
			Next: "compare them in clusterctl volume list, and remove all but one with clusterctl volume rm " + name +
				" --machine MACHINE; or keep all: clusterctl volume acknowledge " + name}
	}
	if p.Kind == api.DataMissing {
		return Problem{About: cmp.Or(phrase.SomeOf(units), from), Bad: true, Subject: subject,
			What: fmt.Sprintf("%s is missing on %s, whose disk is not mounted or was replaced", dataText(p), from),
			Next: "mount the disk, or stop its units and put the data back; " +
				"to go on without it: clusterctl volume promote " + name}
	}
	restore := "import an archive with clusterctl volume import " + name + " FILE --machine MACHINE, or start without the data"
	if unit.IsDirectory(p.Volume) {
		restore = "if you have the files, put them on a machine, and name that machine in MachineID=; to start with or without them"
	}
	return Problem{About: phrase.SomeOf(units), Bad: true, Subject: subject,
		What: fmt.Sprintf("waits for its data: %s was lost when %s was removed", dataText(p), from),
		Next: restore + ": clusterctl volume promote " + name}
}

// dataText names a volume or directory, with its size if that is known.
func dataText(p api.DataProblem) string {
	text := "volume " + p.Volume
	if unit.IsDirectory(p.Volume) {
		text = "directory " + p.Volume
	}
	if p.Bytes > 0 {
		text += " (" + phrase.Size(p.Bytes) + ")"
	}
	return text
}
