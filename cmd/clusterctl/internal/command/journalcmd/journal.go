package journalcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

const journalHelp = `Print what units wrote to the journal, from all machines where they are or were, sorted
by time.

UNIT may be a pattern, a unit that was destroyed, or one of the machines themselves, such
as clusterd. The lines of clusterd-ingress are the access log. --set stands for all units of
an application, and with --follow also for those that join it. Times are those of this
machine: 03:00, yesterday, -1h, "2026-12-24 03:00".

Without --lines the last 10 lines are printed; with --since, --until, --boot or --grep all
lines that match. If there are several units, each line has its unit's name;
--output=short leaves that out.

-A, -B and -C add the lines around each match of --grep, from the same unit and machine.
All lines are then fetched, so use --since for a long journal.`

// NewJournal builds the command journal.
func NewJournal(p *cli.Program) *cobra.Command {
	var ask api.JournalRequest
	var output string
	var around contextLines
	cmd := &cobra.Command{
		Use:        "journal [UNIT...]",
		SuggestFor: []string{"logs"},
		Short:      "Print the journal of units, from all machines, sorted by time",
		Long:       journalHelp,
		Example: `  clusterctl journal --follow busybox
  clusterctl journal 'web@*' db --since -1h --priority err
  clusterctl journal --set shop --since today --grep Traceback -A 20
  clusterctl journal clusterd --machine m1`,
	}
	flags, named := cmd.Flags(), asJournalctl(cmd)
	flags.IntVarP(&ask.Lines, "lines", "n", 10, "how many of the last lines to print; -1 is all")
	flags.BoolVarP(&ask.Follow, "follow", "f", false, "keep printing new lines, also when the units move")
	flags.StringVarP(&output, "output", "o", "", "output format, as in journalctl: "+strings.Join(entryForms(), ", "))
	flags.StringVarP(&ask.Since, "since", "S", "", "only lines since this time")
	flags.StringVarP(&ask.Until, "until", "U", "", "only lines until this time")
	flags.StringVarP(&ask.Priority, "priority", "p", "", "only lines of this priority or a more severe one: emerg, alert, crit, err, warning, notice, info, debug, or a range such as err..info")
	flags.StringVarP(&ask.Grep, "grep", "g", "", "only lines that match a regular expression")
	around.addFlags(flags)
	flags.StringVar(&ask.Set, "set", "", "the units of this application, in place of UNIT")
	flags.StringVarP(&ask.Boot, "boot", "b", "", "only lines since the machine booted; -1 is the previous boot")
	flags.Lookup("boot").NoOptDefVal = "0"
	flags.StringSliceVar(&ask.Machines, "machine", nil, "only from these machines: ids, id prefixes, or host names")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if ask.Lines < -1 {
			return cli.UsageError("journal: --lines %d is negative; give a number, or -1 for all", ask.Lines)
		}
		for _, narrow := range []string{"since", "until", "boot", "grep"} {
			if flags.Changed(narrow) && !flags.Changed("lines") {
				ask.Lines = -1
			}
		}
		args = append(args, *named...)
		several := ask.Set != "" || len(args) > 1 || cli.IsGlob(args[0])
		form, err := newEntryForm(output, several)
		if err != nil {
			return cli.UsageError("journal: %v", err)
		}
		if err := absolute(time.Now(), &ask.Since, &ask.Until); err != nil {
			return cli.UsageError("journal: %v", err)
		}
		ask.Units, err = unitsOf(args)
		if err != nil {
			return err
		}
		filter, err := around.filter(flags, ask)
		if err != nil {
			return err
		}
		ask.Show = form.fields
		return WhileRead(cmd.Context(), p, func(ctx context.Context, client *api.Client) error {
			err := readJournal(ctx, p, client, ask, form, filter)
			if api.ExitCode(err) == api.ExitUnknown && !several {
				if fix := cli.SuggestFix(ctx, client, "journal", unit.Name(ask.Units[0])); fix != "" {
					return cli.Failure(api.ExitUnknown, "%v; %s", err, fix)
				}
			}
			return err
		})
	}
	return cmd
}

// unitsOf returns the names and patterns that arguments mean.
func unitsOf(args []string) (units []string, err error) {
	if args, err = cli.UnitsOfPaths("journal", args); err != nil {
		return nil, err
	}
	for _, arg := range args {
		name := unit.Name(arg)
		if !cli.IsGlob(arg) {
			if name, err = cli.ParseName(arg); err != nil {
				return nil, cli.UsageError("journal: %v", err)
			}
		}
		units = append(units, string(name))
	}
	return units, nil
}

// checkSubject wants either units or a set.
func checkSubject(cmd *cobra.Command, units []string) error {
	set := cmd.Flags().Lookup("set")
	if !set.Changed {
		return cli.UnitArgs(cmd, units)
	}
	if len(units) > 0 {
		return cli.UsageError("journal: --set stands for all units of the application; give either it or units")
	}
	if err := api.CheckSetName(set.Value.String()); err != nil {
		return cli.UsageError("journal: %v", err)
	}
	return nil
}

// asJournalctl takes the flags that users know from journalctl and docker, and returns the
// units that are named by such a flag.
func asJournalctl(cmd *cobra.Command) *[]string {
	flags := cmd.Flags()
	named := flags.StringArrayP("unit", "u", nil, "the same as UNIT, as in journalctl")
	flags.Lookup("unit").Hidden = true
	cli.AcceptIgnoredFlag(cmd, "pager-end", "e")
	cli.AcceptIgnoredFlag(cmd, "catalog", "x")
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "tail" {
			name = "lines"
		}
		return pflag.NormalizedName(name)
	})
	cmd.Args = func(cmd *cobra.Command, args []string) error { return checkSubject(cmd, append(args, *named...)) }
	return named
}

// readJournal prints entries. filter may be nil.
func readJournal(
	ctx context.Context, p *cli.Program, client *api.Client,
	ask api.JournalRequest, form *entryForm, filter *contextFilter,
) error {
	form.colour, form.terminal = p.Colours(), output.IsTerminal(p.Stdout)
	out, comes := bufio.NewWriterSize(p.Stdout, 64<<10), ask.Follow || ask.Lines < 0 // otherwise it all arrives at once
	print := func(e api.JournalEntry, afterGap bool) error {
		if afterGap {
			_, _ = out.WriteString(form.separator()) // the next write has the error
		}
		_, err := out.Write(form.text(e))
		if comes {
			err = out.Flush()
		}
		return err
	}
	if filter == nil {
		err := readEntries(ctx, p, client, ask, func(e api.JournalEntry) error { return print(e, false) })
		return cmp.Or(err, out.Flush())
	}
	ask, err := filter.request(ctx, client, ask)
	if err != nil {
		return err
	}
	err = readEntries(ctx, p, client, ask, func(e api.JournalEntry) error {
		filter.add(e)
		return filter.flush(false, print)
	})
	return cmp.Or(err, filter.flush(true, print), out.Flush())
}

// readEntries passes on entries of journals. When following, it goes on over a
// new connection where the last one ended.
func readEntries(ctx context.Context, p *cli.Program, client *api.Client, ask api.JournalRequest, take func(api.JournalEntry) error) error {
	read := func() (heard bool, err error) {
		for e, err := range client.ReadJournal(ctx, ask) {
			if err != nil {
				return heard, err
			}
			if e.Note != "" {
				p.Note("clusterctl: note: %s", e.Note)
				continue
			}
			if err := take(e); err != nil {
				return heard, fmt.Errorf("print journal: %w", err)
			}
			if ask.After == nil {
				ask.After = map[registry.MachineID]string{}
			}
			ask.After[e.Machine], ask.Lines, heard = e.Cursor, -1, true
		}
		return heard, nil
	}
	if ask.Follow {
		return cli.Reconnecting(ctx, read)
	}
	_, err := read()
	return err
}

// WhileRead keeps asking the cluster until nobody reads standard output any more, as
// with | head -1. A waiting program would otherwise only notice that at its next line.
func WhileRead(ctx context.Context, p *cli.Program, ask func(context.Context, *api.Client) error) error {
	client, err := p.Client()
	if err != nil {
		return err
	}
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	onReaderGone(p, cancel)
	err = ask(reading, client)
	if ctx.Err() == nil && reading.Err() != nil {
		return nil // the reader had enough
	}
	return err
}

// onReaderGone calls do once nobody reads standard output any more.
func onReaderGone(p *cli.Program, do func()) {
	out, ok := escape.Bypass(p.Stdout).(*os.File)
	if !ok {
		return
	}
	go func() { // ends with the program: nothing ends a poll
		for {
			reader := []unix.PollFd{{Fd: int32(out.Fd())}} // no events: only the closing of the other end is reported
			_, err := unix.Poll(reader, -1)
			if err != nil && !errors.Is(err, unix.EINTR) {
				return
			}
			if reader[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0 {
				do()
				return
			}
		}
	}()
}

// absolute turns the times that people write into absolute times, since machines may
// have other clocks and time zones.
func absolute(now time.Time, moments ...*string) error {
	for _, text := range moments {
		if *text == "" {
			continue
		}
		t, ok := momentOf(*text, now)
		if !ok {
			return fmt.Errorf(`%q is not a time; write one such as 03:00, -1h, yesterday or "2026-12-24 03:00"`, *text)
		}
		*text = fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000)
	}
	return nil
}

// days are words for midnights, counted from today's.
var days = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}

// layouts are those of moments, with the date where they have one. Those with a month's
// name are what lists and journals print.
var layouts = []struct {
	text          string
	noDay, noYear bool
}{
	{time.RFC3339Nano, false, false},
	{"2006-01-02 15:04:05 MST", false, false}, {"2006-01-02 15:04:05", false, false},
	{"2006-01-02 15:04", false, false}, {"2006-01-02", false, false},
	{"Jan _2 15:04:05", false, true}, {"Jan _2 15:04", false, true},
	{"15:04:05", true, true}, {"15:04", true, true},
}

// Moment reads a time as --since does.
func Moment(text string, now time.Time) (time.Time, bool) { return momentOf(text, now) }

// momentOf reads a moment in the forms of systemd.time(7). A time span alone means that
// long ago.
func momentOf(text string, now time.Time) (time.Time, bool) {
	text = strings.TrimSpace(text)
	year, month, day := now.Date()
	if n, ok := days[text]; ok {
		return time.Date(year, month, day+n, 0, 0, 0, 0, now.Location()), true
	}
	if text == "now" {
		return now, true
	}
	if seconds, ok := strings.CutPrefix(text, "@"); ok {
		since, ok := unit.ParseSpan(seconds, time.Second)
		return time.Unix(0, 0).Add(since), ok && strings.Trim(seconds, "0123456789.") == ""
	}
	date := text
	if weekday, rest, ok := strings.Cut(text, " "); ok && len(weekday) == len("Mon") && strings.Contains("Mon Tue Wed Thu Fri Sat Sun", weekday) {
		date = rest // a weekday, as systemctl prints it; the date is enough
	}
	for _, layout := range layouts {
		t, err := time.ParseInLocation(layout.text, date, now.Location())
		if err != nil {
			continue
		}
		if zone, offset := t.Zone(); offset == 0 && t.Location() != now.Location() && !slices.Contains([]string{"", "UTC", "GMT"}, zone) {
			return time.Time{}, false // package time treats an unknown zone as UTC
		}
		if layout.noDay {
			t = t.AddDate(year, int(month)-1, day-1)
		} else if layout.noYear {
			if t = t.AddDate(year, 0, 0); t.After(now.AddDate(0, 0, 1)) { // such as a December date read in January
				t = t.AddDate(-1, 0, 0)
			}
		}
		return t, true
	}
	later := strings.HasPrefix(text, "+")
	text = strings.TrimSuffix(strings.TrimLeft(text, "+-"), " ago")
	span, ok := unit.ParseSpan(text, 0)
	if !ok || span == 0 {
		return time.Time{}, false
	}
	if later {
		span = -span
	}
	return now.Add(-span), true
}
