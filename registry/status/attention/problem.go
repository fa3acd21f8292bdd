package attention

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Problem is what a person should look at, and the command to begin with. Its Code and its Subject
// identify it; About, What and Next may be reworded.
type Problem struct {
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"` // set by [Problem.Marked]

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
	Unknown bool `json:"unknown,omitempty"`
	// Undecided says that the outcome is not known yet. It is worth no message, and doesn't end an
	// earlier problem with its Subject.
	Undecided bool `json:"undecided,omitempty"`
	// Doubtful says that it is Undecided because a stranger could have caused it. It is only shown.
	Doubtful bool `json:"doubtful,omitempty"`
	// Stopped says that it is Undecided because an operator has stopped a site. It is only shown.
	Stopped bool `json:"stopped,omitempty"`
	// GracePeriod is how long it may stay Undecided before it is worth a message; zero: for ever.
	GracePeriod time.Duration `json:"-"`
	// Urgent says that its message waits for no further findings.
	Urgent bool `json:"-"`
	// Cause is the Subject of the problem that explains it, if there is such a problem.
	Cause string `json:"cause,omitempty"`
	// Absent says that its Machine doesn't answer. No other problem of a machine is a Cause.
	Absent bool `json:"absent,omitempty"`
	// Outage says that it is about a site that visitors can't use.
	Outage bool `json:"outage,omitempty"`
	// Users are the units of the volume that it is about.
	Users []unit.Name `json:"users,omitempty"`
	// usersRun says that the problem does not keep Users from running, even if it is Bad.
	usersRun bool
	// Restores and DeadPrimary are as in [api.CopyProblem].
	Restores    bool   `json:"restores,omitempty"`
	DeadPrimary string `json:"-"`
	// Member is set for a unit of a set that fails, or was rolled back.
	Member SetMember `json:"member,omitzero"`
	// ID and Acknowledged are set by [Problem.Marked]. An acknowledged problem is shown, but does not count.
	ID           monitorcalls.AcknowledgementID `json:"id,omitempty"`
	Acknowledged *monitorcalls.Acknowledgement  `json:"acknowledged,omitempty"`
	// extent says how far the problem reaches, for its ID; empty: the names and numbers in What say so.
	extent string
	// previousSubject is the Subject in 0.5, if that differs.
	previousSubject string
}

func machineSubject(id registry.MachineID) string { return "machine " + string(id) }

// diskNearlyFull is the percentage from which a disk is worth a second notification.
const diskNearlyFull = 95

// OfMachine says what is wrong with a machine; false when nothing is.
func OfMachine(m api.Machine) (Problem, bool) {
	name := api.NameOfMachine(m.ID, m.Hostname)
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
		t.What, t.Kind = "its copy of the cluster store is not kept up to date: "+strings.Map(phrase.Printable, m.RegistryCopyFault), "registry copy"
		t.Next = "see clusterctl help cluster-store"
	case m.State == api.StateAlive && m.Why == "":
		return Problem{}, false
	}
	t.Code = codeOfMachine(m, t)
	t.extent = extentOfMachine(m)
	return withCertificate(t, m, time.Now()), true
}

func codeOfMachine(m api.Machine, p Problem) Code {
	switch {
	case p.Undecided:
		return CodeMachineRebooting
	case m.State == api.StateDead:
		return CodeMachineDead
	case p.Absent:
		return CodeMachineAbsent
	case p.Kind == "etcd", p.Kind == "registry copy":
		return CodeMachineStore
	case strings.HasPrefix(p.Kind, "disk"):
		return CodeMachineDisk
	}
	return CodeMachineSettings
}

// OfServices returns the per-machine services that have failed on a machine.
func OfServices(m api.Machine) (all []Problem) {
	if m.State != api.StateAlive {
		return nil
	}
	host := api.NameOfMachine(m.ID, m.Hostname)
	failed := registry.FailedServicesIn(m.Facts)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		what := fmt.Sprintf("its service %s has failed (%s)", name, strings.Map(phrase.Printable, failed[name]))
		if failed[name] == registry.ResultRestarts {
			what = fmt.Sprintf("its service %s keeps restarting", name)
		}
		all = append(all, Problem{
			Code: CodeMachineService, Subject: "service " + string(m.ID) + " " + string(name), extent: wholeSubject,
			About: host, Machine: m.ID, What: what, Bad: true,
			Next: fmt.Sprintf("on %s: journalctl -u %s; after the repair: systemctl restart %[2]s", host, name),
		})
	}
	return all
}

// OfPaths returns the network paths that a machine has found closed.
func OfPaths(m api.Machine) (all []Problem) {
	name := api.NameOfMachine(m.ID, m.Hostname)
	for _, f := range m.PathFaults {
		all = append(all, Problem{Code: CodeMachinePath, About: name, Machine: m.ID,
			What: strings.Map(phrase.Printable, f.What),
			Next: "on " + name + ": " + strings.Map(phrase.Printable, f.Fix), Subject: "path " + string(m.ID) + " " + f.Kind})
	}
	return all
}

// ofGaps returns the protections that don't hold because of a machine.
func ofGaps(m api.Machine) (all []Problem) {
	for _, g := range m.Gaps {
		all = append(all, Problem{About: api.NameOfMachine(m.ID, m.Hostname), Machine: m.ID,
			What: strings.Map(phrase.Printable, g.What),
			Code: CodeMachineProtection, Next: g.Fix, Subject: "protection " + string(m.ID) + " " + g.Kind})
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
		all = append(all, OfServices(m)...)
	}
	for _, u := range units {
		all = append(all, allOfUnit(u, now)...)
	}
	return worstFirst(all)
}

func worstFirst(all []Problem) []Problem {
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
		Undecided: p.Kind == volumecalls.OperationProblemKind, Users: p.Units, Restores: p.Restores,
		DeadPrimary: p.DeadHolder}
	t.Code = codeOfCopies(p.Kind)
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
		on = append(on, api.NameOfMachine(m.Machine, m.Hostname))
	}
	from := ""
	if p.From != nil {
		from = api.NameOfMachine(p.From.Machine, p.From.Hostname)
	}
	name := phrase.ShellWord(p.Volume)
	subject := fmt.Sprint("data ", p.Kind, " ", p.Volume, " ", from)
	if p.Kind == api.DataDuplicate {
		return Problem{Code: CodeVolumeDiverged, About: "volume " + p.Volume, Subject: subject, extent: fmt.Sprint(on),
			What: fmt.Sprintf("exists on %d machines (%s), each with its own data; it is named by %s", len(on), phrase.SomeOf(on), phrase.SomeOf(units)),
			Next: "compare them in clusterctl volume list, and remove all but one with clusterctl volume rm " + name +
				" --machine MACHINE; or keep all: clusterctl volume acknowledge " + name}
	}
	if p.Kind == api.DataMissing {
		return Problem{Code: CodeVolumeLost, About: cmp.Or(phrase.SomeOf(units), from), Bad: true, Subject: subject,
			What: fmt.Sprintf("%s is missing on %s, whose disk is not mounted or was replaced", dataText(p), from),
			Next: "mount the disk, or stop its units and put the data back; " +
				"to go on without it: clusterctl volume promote " + name}
	}
	restore := "import an archive with clusterctl volume import " + name + " FILE --machine MACHINE, or start without the data"
	if unit.IsDirectory(p.Volume) {
		restore = "if you have the files, put them on a machine, and name that machine in MachineID=; to start with or without them"
	}
	return Problem{Code: CodeVolumeLost, About: phrase.SomeOf(units), Bad: true, Subject: subject,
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
