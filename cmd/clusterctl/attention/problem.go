package attention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/machinecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Problem is what a person should look at, and the command to begin with.
type Problem struct {
	About, What, Next string
	Bad               bool // it doesn't work at all
}

// OfUnit says what is wrong with a unit; false when nothing is.
func OfUnit(u api.Unit, now time.Time) (Problem, bool) {
	name := strings.TrimSuffix(string(u.Name), ".service")
	t := Problem{About: name, Next: "clusterctl journal " + name}
	var failed, unwell, looping []string
	restarts := uint32(0)
	for _, s := range u.States {
		host := output.MachineOf(&s)
		restarts = max(restarts, s.Restarts)
		switch {
		case s.Active == "failed":
			failed = append(failed, host)
			t.What = endedWith(s)
		case s.Reason != "":
			failed = append(failed, host)
			t.What = s.Reason
		case s.Health == "unhealthy":
			unwell = append(unwell, host)
			t.What = s.HealthReason
		case s.Sub == "auto-restart", s.Restarts >= restartsMany && now.Sub(s.Since) < restartsWithin:
			looping = append(looping, host)
			t.What = endedWith(s)
		}
	}
	say := func(word string, on []string) {
		t.What = strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", word, strings.Join(on, ", "), t.What), ": ")
	}
	switch {
	case u.Broken != "":
		return Problem{name, "its record can't be read: " + u.Broken, "clusterctl cat " + name, true}, true
	case u.Pending != nil:
		return Problem{name, "pending: " + u.Pending.Text, "clusterctl explain " + name, len(u.States) == 0}, true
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
		t.What += fmt.Sprintf(" (%d times so far)", restarts)
	case u.Rollout != nil && u.Rollout.Failed != "":
		t.What, t.Next = fmt.Sprintf("version %d was rolled back: %s", u.Rollout.Number, u.Rollout.Failed), "clusterctl history "+name
	default:
		return Problem{}, false
	}
	return t, true
}

// OfOldSecrets says that a unit lacks the current revisions of secrets; false if it has them, or is
// on no machine.
func OfOldSecrets(u api.Unit) (Problem, bool) {
	if len(u.OldSecrets) == 0 || len(u.States) == 0 {
		return Problem{}, false
	}
	t := Problem{About: strings.TrimSuffix(string(u.Name), ".service"), What: "has an old revision of the secret " + u.OldSecrets[0],
		Next: "set the current value again: clusterctl secret set " + u.OldSecrets[0]}
	if len(u.OldSecrets) > 1 {
		t.What = "has old revisions of the secrets " + output.SomeOf(u.OldSecrets)
	}
	if u.Set != "" {
		t.Next = "apply the directory of the set " + u.Set + " again: clusterctl apply DIRECTORY"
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

// OfMachine says what is wrong with a machine; false when nothing is.
func OfMachine(m api.Machine) (Problem, bool) {
	t := Problem{About: output.MachineName(m), What: m.State, Next: "clusterctl events " + output.MachineName(m)}
	if m.Why != "" {
		t.What += ": " + m.Why
	}
	switch {
	case m.State == api.StateDead:
		t.Next, t.Bad = "bring it back, or if it is permanently gone: clusterctl machine remove "+output.MachineName(m), true
	case m.State == api.StateAway:
		t.Next = "start clusterd there, or move its units away: clusterctl machine drain " + output.MachineName(m)
	case m.MemberFault != "":
		t.What, t.Bad = machinecmd.FaultNote(m), true
		t.Next = "see clusterctl help registry; if it doesn't recover, let another machine take over: clusterctl machine demote " + output.MachineName(m)
	case m.Member && m.Choice == api.Unwilling:
		t.What, t.Next = "it has Control=no, and is still a control machine", "add a machine that can take its place: clusterctl token create"
	case m.DiskPercent != 0:
		t.What, t.Next = machinecmd.FaultNote(m), "free disk space there; "+doctor.FreeImages
	case m.State == api.StateAlive && m.Why == "" && !m.Damaged:
		return Problem{}, false
	}
	return t, true
}

// List are those of a cluster, the worst first.
func List(machines []api.Machine, units []api.Unit, now time.Time) []Problem {
	var all []Problem
	for _, m := range machines {
		if t, ok := OfMachine(m); ok {
			all = append(all, t)
		}
	}
	for _, u := range units {
		if t, ok := OfUnit(u, now); ok {
			all = append(all, t)
		}
		if t, ok := OfOldSecrets(u); ok {
			all = append(all, t)
		}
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

// PrintNext prints a problem, and the command that helps.
func PrintNext(p *cli.Program, t Problem) {
	colour := p.Colours()
	fmt.Fprintf(p.Stdout, "\n%s %s\n  next: %s\n", colour.In(output.Bold, t.About), colour.In(t.Colour(), strings.Map(output.Printable, t.What)), t.Next)
}

// Colour is the colour that the problem is printed in.
func (t Problem) Colour() string {
	if t.Bad {
		return output.Red
	}
	return output.Orange
}

// DataLookup asks the cluster for its problems with data. It asks for those of one unit first,
// and for all once a second unit is shown.
type DataLookup struct {
	calls int
	list  api.DataProblems
}

// List returns those of one unit, or all if it is empty.
func (d *DataLookup) List(ctx context.Context, client *api.Client, of unit.Name) (all []Problem) {
	var err error
	switch d.calls++; d.calls {
	case 1:
		d.list, err = client.DataProblems(ctx, of)
	case 2:
		d.list, err = client.DataProblems(ctx, "")
	}
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which knows of none
		all = append(all, Problem{About: "volumes", What: "their problems are not known: " + err.Error(), Next: "clusterctl volume problems"})
	}
	for _, problem := range d.list.Problems {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, OfData(problem))
		}
	}
	for _, problem := range d.list.Copies {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, OfCopies(problem))
		}
	}
	return all
}

// OfCopies puts a problem with a replicated volume in words.
func OfCopies(p api.CopyProblem) Problem {
	return Problem{About: "volume " + p.Volume, What: p.What, Next: p.Next, Bad: p.Bad}
}

// OfNetworks asks the cluster for the problems of its overlay networks.
func OfNetworks(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := overlay.ProblemsCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "networks", What: "their problems are not known: " + err.Error(), Next: "clusterctl network list"}}
	}
	for _, p := range list.Problems {
		next := cmp.Or(strings.Map(output.Printable, p.Fix), "clusterctl network list "+shellWord(string(p.Network)))
		all = append(all, Problem{About: string(p.Network), What: p.Text, Next: next, Bad: p.Unusable})
	}
	return all
}

// OfImages asks the cluster for the pushed images that lack copies.
func OfImages(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := api.ScarceImagesCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "images", What: "their problems are not known: " + err.Error(), Next: "clusterctl image list"}}
	}
	for _, i := range list.Images {
		t := Problem{About: "image " + i.Name, What: fmt.Sprintf("has %d of %d copies within reach", i.Reachable(), i.Copies), Next: "clusterctl image list"}
		if t.Bad = i.Reachable() == 0; t.Bad {
			t.Next = "bring a keeper back, or push the image again"
		}
		all = append(all, t)
	}
	return all
}

// OfRoutes asks the cluster for the problems of its routes and their certificates.
func OfRoutes(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := ingress.ProblemsCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "routes", What: "their problems are not known: " + err.Error(), Next: "clusterctl routes"}}
	}
	for _, p := range list.Problems {
		all = append(all, Problem{About: p.About, What: p.Text, Next: cmp.Or(strings.Map(output.Printable, p.Fix), "clusterctl routes"), Bad: p.Unusable})
	}
	return all
}

// OfData puts a problem with data in words.
func OfData(p api.DataProblem) Problem {
	units := output.Map(p.Units, func(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") })
	on := output.Map(p.On, output.HostOf)
	acknowledge := "clusterctl volume acknowledge " + shellWord(p.Volume)
	t := Problem{About: output.SomeOf(units), Bad: true}
	switch {
	case p.Kind == api.DataDuplicate:
		return Problem{About: "volume " + p.Volume,
			What: fmt.Sprintf("exists on %d machines (%s), each with its own data; it is named by %s", len(on), output.SomeOf(on), output.SomeOf(units)),
			Next: "compare them in clusterctl volume list, and remove all but one with clusterctl volume rm; or keep all: " + acknowledge}
	case p.Kind == api.DataLeftBehind:
		t.What = fmt.Sprintf("started with an empty %s on %s: its data stayed on %s", p.Volume, on[0], output.HostOf(*p.From))
		t.Next = "copy the data, or send the unit back with MachineID=" + output.HostOf(*p.From) + "; then: " + acknowledge
		return t
	case len(on) == 0:
		t.What = "will start empty"
	case p.Empty:
		t.What = "started empty on " + on[0]
	default:
		t.What = "started on " + on[0] + " without its newest data"
	}
	t.What += fmt.Sprintf(": %s was lost when %s was removed", dataText(p), output.HostOf(*p.From))
	t.Next = "restore the data from a backup, or accept the loss; then: " + acknowledge
	return t
}

// dataText names a volume or directory, with its size if that is known.
func dataText(p api.DataProblem) string {
	text := "volume " + p.Volume
	if unit.IsDirectory(p.Volume) {
		text = "directory " + p.Volume
	}
	if p.Bytes > 0 {
		text += " (" + output.Size(p.Bytes) + ")"
	}
	return text
}

// shellWord quotes text for a command that the user may paste into a shell.
func shellWord(text string) string {
	if !strings.ContainsAny(text, " \t\n\"'\\`$&|;<>()*?[]{}#~!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
