package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

const statusHelp = `Show the state of units and machines: systemd's status, the last events and log lines,
and the command to run next if something is wrong. Without an argument, show the whole
cluster on one screen, and whether it survives the loss of any one machine. In a large
cluster, --full checks that for more machines.

If a pattern matches more than 30 units, only units with a problem are shown in full,
and the others with just their state. --full and --lines show every unit in full.

--acknowledge says that a problem is intended. Give the name that the problem begins with,
or its ID. It stays visible, and counts again when it changes or comes back.

The exit code is 3 if a unit is not active, or a machine can't be reached.`

// NewStatus builds the command status.
func NewStatus(p *cli.Program) *cobra.Command {
	var machine string
	var lines int
	cmd := &cobra.Command{
		Use:        "status [UNIT|MACHINE]...",
		SuggestFor: []string{"describe", "inspect"},
		Short:      "Show the state of units, machines or the whole cluster; exit 3 when one is not active",
		Long:       statusHelp,
		Example:    "  clusterctl status\n  clusterctl status busybox m2",
	}
	cmd.Flags().StringVar(&machine, "machine", "", "units only on this machine: its id, an id prefix, or its host name")
	cmd.Flags().IntVarP(&lines, "lines", "n", 10, "how many of a unit's last log lines to show")
	full := cmd.Flags().BoolP("full", "l", false, "don't truncate lines, even on a terminal, and show every unit in full")
	cmd.Flags().StringP("output", "o", "text", "text or json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkFormat(cmd); err != nil {
			return err
		}
		asJSON := cli.WantsJSON(cmd)
		if asJSON && (len(args) > 0 || machine != "") {
			p.BeginReport()
		}
		if lines < 0 {
			return cli.UsageError("status: --lines=%d: write 0 or more", lines)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		id, err := cli.MachineFlag(cmd, client, machine)
		if err != nil {
			return err
		}
		if len(args) == 0 && id == "" {
			return clusterStatus(cmd.Context(), p, client, *full, asJSON)
		} else if len(args) == 0 {
			args = []string{string(id)}
		}
		s := &statusPrinter{Program: p, client: client, machine: id, lines: lines, full: *full, chosen: cmd.Flags().Changed("lines")}
		s.result = statusResult{Units: []api.Unit{}, Machines: []api.Machine{}, Problems: []attention.Problem{}}
		p.Answer(&s.result)
		var failed []error
		for _, arg := range args {
			if err := s.show(cmd.Context(), arg); err != nil {
				failed = append(failed, err)
			}
		}
		if len(failed) > 0 {
			return cli.Failure(cli.ExitCode(failed[0]), "%v", errors.Join(failed...))
		}
		return cli.Exit(s.exit)
	}
	addAcknowledging(p, cmd)
	return cmd
}

func checkFormat(cmd *cobra.Command) error {
	if format := cmd.Flags().Lookup("output").Value.String(); format != "text" && format != "json" {
		return cli.UsageError("status: --output=%s is unknown; use text or json", format)
	}
	return nil
}

// statusPrinter shows one unit or machine after the other.
type statusPrinter struct {
	*cli.Program
	client  *api.Client
	machine registry.MachineID // show only the units on this machine; empty: on all
	lines   int                // of the journal
	chosen  bool               // the user chose the number of lines
	full    bool               // lines of what systemd says aren't cut
	exit    int                // the first that isn't 0
	shown   map[string]bool
	data    attention.DataLookup
	result  statusResult
}

// show shows what an argument means. What is not a unit may be a machine.
func (s *statusPrinter) show(ctx context.Context, arg string) error {
	units, err := cli.ResolveUnits(ctx, s.client, "status", []string{arg})
	if api.ExitCode(err) == api.ExitUnknown && !cli.IsGlob(arg) {
		if m, none := cli.FindMachine(ctx, s.client, "status", arg); none == nil {
			s.next(string(m.ID))
			return s.showMachine(ctx, m)
		}
	}
	if err != nil {
		return err
	}
	brief, shortened := s.chooseBrief(units)
	for i, u := range units {
		if !s.next(string(u.Name)) {
			continue
		}
		s.result.Units = append(s.result.Units, u)
		if err := s.showUnit(ctx, u, brief[i]); err != nil {
			return fmt.Errorf("status %s: %w", u.Name, err)
		}
	}
	if shortened > 0 {
		s.Note("clusterctl: note: %s shown without details and logs; to see those, name a unit, or add --full", output.Plural(shortened, "unit is", "units are"))
	}
	return nil
}

// next begins something that wasn't shown yet.
func (s *statusPrinter) next(name string) bool {
	if s.shown[name] {
		return false
	}
	if s.shown == nil {
		s.shown = map[string]bool{}
	} else {
		fmt.Fprintln(s.Stdout)
	}
	s.shown[name] = true
	return true
}

// showUnit shows one unit. One that is on no machine has no systemd to ask, and with
// brief no machine is asked.
func (s *statusPrinter) showUnit(ctx context.Context, u api.Unit, brief bool) error {
	on := func(at api.UnitState) bool { return at.Reported && (s.machine == "" || at.Machine == s.machine) }
	if u.Behind {
		template, _ := u.Name.Template()
		defer s.Note("clusterctl: note: %s has an earlier text of %s; to update it: clusterctl restart %s", u.Name, template, u.Name)
	}
	exit := api.ExitInactive
	reported := slices.DeleteFunc(slices.Clone(u.States), func(at api.UnitState) bool { return !on(at) })
	switch {
	case len(reported) == 0:
		fmt.Fprint(s.Stdout, unreportedStatus(u))
	case brief:
		var text string
		text, exit = fromRecords(u, reported)
		s.print(u, text)
	default:
		var text bytes.Buffer
		var err error
		exit, err = s.client.Status(ctx, u.Name, s.machine, &text)
		if err == nil && s.chosen {
			err = s.otherLines(ctx, u.Name, &text)
		}
		if api.ExitCode(err) == api.ExitNoAnswer && text.Len() == 0 {
			fmt.Fprintf(s.Stderr, "clusterctl: note: %v\n", err)
			text.WriteString(lastHeard(u, reported[0]))
			exit, err = api.ExitNoAnswer, nil
		}
		if s.print(u, text.String()); err != nil {
			return err
		}
	}
	s.exit = cmp.Or(s.exit, exit)
	ofData := s.data.List(ctx, s.client, u.Name)
	output.PrintBackups(s.Stdout, s.data.Backups(u.Name), time.Now())
	ofData = append(ofData, s.printVerified(ctx, s.data.Backups(u.Name))...)
	if !brief {
		journalcmd.PrintLastEvents(ctx, s.Program, s.client, string(u.Name))
	}
	var found []attention.Problem
	if t, ok := attention.OfMember(ctx, s.client, u, time.Now()); ok {
		found = append(found, t)
	}
	if t, ok := attention.OfOldSecrets(u); ok {
		found = append(found, t)
	}
	for _, t := range attention.Mark(ctx, s.client, append(found, ofData...)) {
		s.result.Problems = append(s.result.Problems, t)
		s.PrintProblem(t)
	}
	return nil
}

// lastHeard is what the cluster knows about a unit whose machine can't be asked, as
// systemctl would say it.
func lastHeard(u api.Unit, s api.UnitState) string {
	return fmt.Sprintf("● %s\n     Active: %s (%s) when %s last reported\n", titleOf(u), s.Active, s.Sub, output.MachineOf(&s))
}

// otherLines prints the requested number of journal lines after systemctl's output, in
// place of the ten that it always shows.
func (s *statusPrinter) otherLines(ctx context.Context, name unit.Name, text *bytes.Buffer) error {
	state, _, _ := strings.Cut(text.String(), "\n\n")
	text.Reset()
	text.WriteString(strings.TrimRight(state, "\n") + "\n")
	if s.lines == 0 {
		return nil
	}
	text.WriteString("\n")
	return s.client.Journal(ctx, name, s.machine, api.JournalOptions{Lines: s.lines}, text)
}

// print prints what systemctl said, with what the cluster knows after each Active line.
func (s *statusPrinter) print(u api.Unit, text string) {
	colour := s.Colours()
	at := slices.IndexFunc(u.States, func(at api.UnitState) bool { return at.Reported && (s.machine == "" || at.Machine == s.machine) })
	width, state := output.WidthOf(s.Stdout), true // until the unit's own lines begin
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		state = line != "" && (state || strings.HasPrefix(line, "machine "))
		for i, state := range u.States { // with several machines, each is shown under a line with its name
			if strings.HasPrefix(line, "machine "+state.Machine.Short()) {
				at = i
			}
		}
		if state && staleHealth(line, u.States[at]) {
			continue
		}
		if width > 0 && state && !s.full {
			line = fitMoment(line, width)
		}
		switch {
		case strings.HasPrefix(line, "● "):
			line = colour.In(stateColour(u.States[at]), "●") + strings.TrimPrefix(line, "●")
		case strings.HasPrefix(line, "× "):
			line = colour.In(output.Red, "×") + strings.TrimPrefix(line, "×")
		}
		fmt.Fprintln(s.Stdout, line)
		if strings.HasPrefix(line, "     Active: ") {
			fmt.Fprint(s.Stdout, ofCluster(u, u.States[at]))
		}
	}
}

// sinceWhen is a moment as systemctl has it, with a day of the week and a zone.
var sinceWhen = lazy.Regexp(` since \w+ (\S+ \S+) \w+;`)

// fitMoment shortens a line. It first drops the least needed parts of the time in it,
// since the line also says how long ago that was.
func fitMoment(line string, width int) string {
	short := line
	for _, moment := range []string{" since $1;", ";"} {
		if utf8.RuneCountInString(short) > width {
			short = sinceWhen().ReplaceAllString(line, moment)
		}
	}
	return output.CutTo(short, width)
}

func stateColour(s api.UnitState) string {
	switch s.Active {
	case "active":
		return output.Green
	case "failed":
		return output.Red
	}
	return output.Orange
}

// ofCluster is what systemd doesn't know of a unit, in lines such as its own.
func ofCluster(u api.Unit, s api.UnitState) string {
	var b strings.Builder
	line := func(name, format string, args ...any) {
		text := strings.Map(phrase.Printable, fmt.Sprintf(format, args...)) // people and health checks wrote some of it
		fmt.Fprintf(&b, "%11s: %s\n", name, text)
	}
	line("Machine", "%s (%s), %s", output.MachineOf(&s), cmp.Or(s.Address, "no address"), cmp.Or(s.MachineIs, "alive"))
	if u.Version > 0 {
		text := fmt.Sprint(u.Version)
		if !u.Changed.IsZero() {
			text += fmt.Sprintf(", %s by %s %s ago", u.Target, cmp.Or(u.Who, "someone"), ago(u.Changed))
		}
		if u.Why != "" {
			text += ": " + u.Why
		}
		line("Version", "%s", text)
	}
	if s.Cause().Kind == registry.KindRun {
		line("Waiting", "%s", s.Reason)
	}
	if deploy.AwaitsStop(u, &s) {
		line("Stop", "waits for its turn; the units after it stop first")
	}
	if s.StandIn != nil {
		line("Surge", "%s", standInText(&s))
	}
	if s.Restarts > 0 {
		line("Restarts", "%d, automatic", s.Restarts)
	}
	if text := outOfMemory(s); text != "" {
		line("OOM", "%s", text)
	}
	if s.PodUnready != "" {
		line("Calls", "none: %s", s.PodUnready)
	}
	if s.Health != "" {
		line("Health", "%s", unitRow{State: &s}.health())
	}
	return b.String()
}

// outOfMemory describes the kills for lack of memory in a unit; empty if there were none.
func outOfMemory(s api.UnitState) string {
	text := "out of memory: the kernel killed a process"
	switch {
	case s.OOMKills > 1:
		text = fmt.Sprintf("out of memory: the kernel killed %d processes", s.OOMKills)
	case s.OOMKills == 0 && !s.OutOfMemory:
		return ""
	}
	if s.OutOfMemory {
		text += ", which ended the last run"
	}
	return text
}

// staleHealth says whether a line of systemctl status shows the good health of a container that
// has ended: systemd keeps the text until the next start. A failed check may explain the end, and stays.
func staleHealth(line string, s api.UnitState) bool {
	text := strings.TrimSpace(line)
	ended := s.Active == "failed" || s.Active == "inactive" || strings.HasPrefix(s.Sub, "auto-restart")
	return ended && (text == `Status: "healthy"` || strings.HasPrefix(text, `Status: "starting`))
}

// detailedMax is for how many units of a pattern status asks their machines. Each costs a run of
// systemctl and one of journalctl, which is most of a minute for a thousand units.
const detailedMax = 30

// chooseBrief says which units of a pattern are shown from the registry's records alone. Of many
// units, only the first that have a problem get the details, unless the user asked for them.
func (s *statusPrinter) chooseBrief(units []api.Unit) (brief []bool, count int) {
	brief = make([]bool, len(units))
	if len(units) <= detailedMax || s.chosen || s.full {
		return brief, 0
	}
	now := time.Now()
	for i, u := range units {
		if _, troubled := attention.OfUnit(u, now); !troubled || i-count == detailedMax {
			brief[i] = true
			count++
		}
	}
	return brief, count
}

// fromRecords is what a unit's machines last reported, in the form of systemctl status and with
// its exit code.
func fromRecords(u api.Unit, states []api.UnitState) (text string, exit int) {
	var b strings.Builder
	for i, s := range states {
		if len(states) > 1 {
			fmt.Fprintf(&b, "%smachine %s %s (%s)\n", strings.Repeat("\n", min(i, 1)), s.Machine.Short(), s.Hostname, s.MachineIs)
		}
		dot := "●"
		switch s.Active {
		case "active", "reloading", "refreshing":
		case api.Unknown:
			exit = max(exit, api.ExitNoAnswer)
		default:
			exit = max(exit, api.ExitInactive)
			dot = cmp.Or(map[string]string{"failed": "×", "inactive": "○"}[s.Active], dot)
		}
		fmt.Fprintf(&b, "%s %s\n", dot, titleOf(u))
		fmt.Fprintf(&b, "     Loaded: %s\n     Active: %s (%s)", cmp.Or(s.Load, api.Unknown), s.Active, s.Sub)
		if !s.Since.IsZero() {
			fmt.Fprintf(&b, " since %s; %s ago", moment(s.Since), ago(s.Since))
		}
		b.WriteString("\n")
		if s.MainPID != 0 {
			fmt.Fprintf(&b, "   Main PID: %d\n", s.MainPID)
		}
	}
	return b.String(), exit
}

// titleOf is a unit's name with its description.
func titleOf(u api.Unit) string {
	if u.Description == "" {
		return string(u.Name)
	}
	return string(u.Name) + " - " + u.Description
}

// NewCat builds the command cat.
func NewCat(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cat UNIT...",
		Short: "Print unit files, byte for byte as they were submitted",
		Example: `  clusterctl cat busybox
  clusterctl cat --rendered web`,
		Args: cli.UnitArgs,
	}
	rendered := cmd.Flags().Bool("rendered", false, "the service that systemd gets for a [Container] section")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		units, err := cli.ResolveUnits(cmd.Context(), client, "cat", args)
		if err != nil {
			return err
		}
		for _, u := range units {
			if !u.Known || u.Hash == "" {
				return cli.Failure(api.ExitUnknown, "cat %s: the cluster has no file for this unit; it only runs on a machine, see clusterctl status %s", u.Name, u.Name)
			}
			text, err := client.File(cmd.Context(), u.Hash)
			if err != nil {
				return fmt.Errorf("cat %s: %w", u.Name, err)
			}
			if *rendered {
				if text, err = renderedText(u.Name, text); err != nil {
					return err
				}
			} else {
				text, _ = bundle.Cut(text)
				text, _ = imagemount.Cut(text)
			}
			if _, err := p.Stdout.Write(text); err != nil {
				return fmt.Errorf("cat %s: %w", u.Name, err)
			}
		}
		return nil
	})
	return cmd
}

// unreportedStatus is the status of a unit that no machine has reported.
func unreportedStatus(u api.Unit) string {
	var b strings.Builder
	b.WriteString("○ " + titleOf(u))
	if slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Active == api.Unknown }) {
		fmt.Fprintf(&b, "\n     Loaded: unknown (target %s)\n     Active: unknown (its machine doesn't report)\n", u.Target)
	} else {
		fmt.Fprintf(&b, "\n     Loaded: not-found (on no machine; target %s)\n     Active: inactive (dead)\n", u.Target)
	}
	for i := range u.States {
		fmt.Fprintf(&b, "     Placed: %s\n", deploy.Describe(&u.States[i]))
	}
	if u.Overlay && len(u.States) == 0 {
		b.WriteString("     Placed: with its members, as an overlay network; none is placed\n")
	}
	if u.Broken != "" {
		fmt.Fprintf(&b, "     Broken: %s\n", u.Broken)
	}
	if u.Pending != nil {
		fmt.Fprintf(&b, "    Pending: %s\n", u.Pending.Text)
		for _, r := range u.Pending.Refusals {
			fmt.Fprintf(&b, "             %s: %s (%d machines)\n", r.Rule, r.Detail, len(r.Machines)+r.Others)
		}
	}
	return output.PrintableLines(b.String())
}

// renderedText is what systemd gets for a unit file.
func renderedText(name unit.Name, src []byte) ([]byte, error) {
	l, err := container.Load(name, src)
	if err != nil {
		return nil, cli.Failure(api.ExitFailed, "%v", err)
	}
	return l.Text, nil
}

// standInText says how a unit's stand-in is, and what is waited for.
func standInText(s *api.UnitState) string {
	text := output.WithNotes(s.StandIn.State, s.StandIn.Reason)
	switch {
	case s.AwaitsStandIn():
		return text + "; the unit restarts once this surge instance has settled"
	case s.StandIn.State == api.StandInServing:
		return text + "; this surge instance stops once the unit has settled"
	}
	return text
}
