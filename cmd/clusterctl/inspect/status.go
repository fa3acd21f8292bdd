package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/attention"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const statusHelp = `Show the state of units and machines: systemd's status, the last events and log lines,
and the command to run next if something is wrong. Without an argument, show the whole
cluster on one screen.

If a pattern matches more than 30 units, only units with a problem are shown in full,
and the others with just their state. --full and --lines show every unit in full.

The exit code is 3 if a unit is not active, or a machine can't be reached.`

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
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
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
			return clusterStatus(cmd.Context(), p, client)
		} else if len(args) == 0 {
			args = []string{string(id)}
		}
		s := &statusOf{Program: p, client: client, machine: id, lines: lines, full: *full, chosen: cmd.Flags().Changed("lines")}
		var failed []error
		for _, arg := range args {
			if err := s.show(cmd.Context(), arg); err != nil {
				failed = append(failed, err)
			}
		}
		if len(failed) > 0 {
			lines := make([]string, len(failed))
			for i, err := range failed {
				lines[i] = err.Error()
			}
			return cli.Failure(cli.ExitCode(failed[0]), "%s", strings.Join(lines, "\n"))
		}
		if s.exit != 0 {
			return cli.ExitStatus(s.exit)
		}
		return nil
	}
	return cmd
}

// statusOf shows one unit or machine after the other.
type statusOf struct {
	*cli.Program
	client  *api.Client
	machine registry.MachineID // show only the units on this machine; empty: on all
	lines   int                // of the journal
	chosen  bool               // the user chose the number of lines
	full    bool               // lines of what systemd says aren't cut
	exit    int                // the first that isn't 0
	shown   map[string]bool
	data    attention.DataProblems
}

// show shows what an argument means. What is not a unit may be a machine.
func (s *statusOf) show(ctx context.Context, arg string) error {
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
func (s *statusOf) next(name string) bool {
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
func (s *statusOf) showUnit(ctx context.Context, u api.Unit, brief bool) error {
	on := func(at api.UnitState) bool { return at.Reported && (s.machine == "" || at.Machine == s.machine) }
	if u.Behind {
		template, _ := u.Name.Template()
		defer s.Note("clusterctl: note: %s has an earlier text of %s; to update it: clusterctl restart %s", u.Name, template, u.Name)
	}
	exit := api.ExitInactive
	reported := slices.DeleteFunc(slices.Clone(u.States), func(at api.UnitState) bool { return !on(at) })
	switch {
	case len(reported) == 0:
		fmt.Fprint(s.Stdout, elsewhere(u))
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
	if !brief {
		lastEvents(ctx, s.Program, string(u.Name))
	}
	if t, ok := attention.OfUnit(u, time.Now()); ok {
		attention.PrintNext(s.Program, t)
	}
	for _, t := range s.data.List(ctx, s.client, u.Name) {
		attention.PrintNext(s.Program, t)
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
func (s *statusOf) otherLines(ctx context.Context, name unit.Name, text *bytes.Buffer) error {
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
func (s *statusOf) print(u api.Unit, text string) {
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
var sinceWhen = regexp.MustCompile(` since \w+ (\S+ \S+) \w+;`)

// fitMoment shortens a line. It first drops the least needed parts of the time in it,
// since the line also says how long ago that was.
func fitMoment(line string, width int) string {
	short := line
	for _, moment := range []string{" since $1;", ";"} {
		if utf8.RuneCountInString(short) > width {
			short = sinceWhen.ReplaceAllString(line, moment)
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
		text := strings.Map(output.Printable, fmt.Sprintf(format, args...)) // people and health checks wrote some of it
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
	if s.Restarts > 0 {
		line("Restarts", "%d, automatic", s.Restarts)
	}
	if text := outOfMemory(s); text != "" {
		line("OOM", "%s", text)
	}
	if s.Health != "" {
		line("Health", "%s", unitRow{State: &s}.health())
	}
	return b.String()
}

const (
	eventsShown = 5
	eventsWait  = time.Second // for events that are only shown as an extra
)

// lastEvents prints the last events of a unit or machine, if the control machines
// report them in time.
func lastEvents(ctx context.Context, p *cli.Program, about ...string) {
	ctx, cancel := context.WithTimeout(ctx, eventsWait)
	defer cancel()
	quiet := *p
	quiet.Stderr = io.Discard
	client, err := quiet.Client()
	if err != nil {
		return
	}
	of, err := journalcmd.EventsAbout(ctx, &quiet, client, about)
	if err != nil {
		return
	}
	of.Width = output.WidthOf(p.Stdout) - len("  ")
	var lines []string
	err = journalcmd.ReadEvents(ctx, &quiet, client, api.JournalRequest{Lines: 2 * eventsShown, Fields: of.Fields}, func(e journalcmd.Event) error {
		lines = append(lines, string(of.Line(e)))
		return nil
	})
	if err != nil && !errors.Is(err, context.DeadlineExceeded) || len(lines) == 0 {
		return
	}
	fmt.Fprintln(p.Stdout, "\nEvents:")
	for _, line := range lines[max(0, len(lines)-eventsShown):] {
		fmt.Fprint(p.Stdout, "  "+line)
	}
}
