package journalcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/escape"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const journalHelp = `Print what units wrote to the journal, from all machines where they are or were, sorted
by time.

UNIT may be a pattern, a unit that was destroyed, or clusterd itself. Times are those of
this machine: 03:00, yesterday, -1h, "2026-12-24 03:00".

Without --lines the last 10 lines are printed; with --since, --until, --boot or --grep all
lines that match. If there are several units, each line has its unit's name;
--output=short leaves that out.`

func NewJournal(p *cli.Program) *cobra.Command {
	var ask api.JournalRequest
	var output string
	var machines []string
	cmd := &cobra.Command{
		Use:        "journal UNIT...",
		SuggestFor: []string{"logs"},
		Short:      "Print the journal of units, from all machines, sorted by time",
		Long:       journalHelp,
		Example: `  clusterctl journal --follow busybox
  clusterctl journal 'web@*' db --since -1h --priority err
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
	flags.StringVarP(&ask.Boot, "boot", "b", "", "only lines since the machine booted; -1 is the previous boot")
	flags.Lookup("boot").NoOptDefVal = "0"
	flags.StringSliceVar(&machines, "machine", nil, "only from these machines: ids, id prefixes, or host names")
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
		several := len(args) > 1 || cli.IsGlob(args[0])
		form, err := newEntryForm(output, several)
		if err != nil {
			return cli.UsageError("journal: %v", err)
		}
		if err := absolute(time.Now(), &ask.Since, &ask.Until); err != nil {
			return cli.UsageError("journal: %v", err)
		}
		if args, err = cli.UnitsOfPaths("journal", args); err != nil {
			return err
		}
		for _, arg := range args {
			name := unit.Name(arg)
			if !cli.IsGlob(arg) {
				if name, err = cli.ParseName(arg); err != nil {
					return cli.UsageError("journal: %v", err)
				}
			}
			ask.Units = append(ask.Units, string(name))
		}
		ask.Machines, ask.Show = machines, form.fields
		return WhileRead(cmd.Context(), p, func(ctx context.Context, client *api.Client) error {
			err := readJournal(ctx, p, client, ask, form)
			if isOlder(err) {
				return olderJournal(ctx, p, client, ask, output)
			}
			if api.ExitCode(err) == api.ExitUnknown && !several {
				if near := cli.SuggestUnit(ctx, client, unit.Name(ask.Units[0])); near != "" {
					return cli.Failure(api.ExitUnknown, "%v; did you mean %s?", err, near)
				}
			}
			return err
		})
	}
	return cmd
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
	cmd.Args = func(cmd *cobra.Command, args []string) error { return cli.UnitArgs(cmd, append(args, *named...)) }
	return named
}

// readJournal prints entries.
func readJournal(ctx context.Context, p *cli.Program, client *api.Client, ask api.JournalRequest, form *entryForm) error {
	form.colour, form.terminal = p.Colours(), output.IsTerminal(p.Stdout)
	out, comes := bufio.NewWriterSize(p.Stdout, 64<<10), ask.Follow || ask.Lines < 0 // otherwise it all arrives at once
	err := readEntries(ctx, p, client, ask, func(e api.JournalEntry) error {
		_, err := out.Write(form.text(e))
		if comes {
			err = out.Flush()
		}
		return err
	})
	return cmp.Or(err, out.Flush())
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

// olderJournal asks control machines that know only the journal of one unit on one machine.
func olderJournal(ctx context.Context, p *cli.Program, client *api.Client, ask api.JournalRequest, output string) error {
	if len(ask.Units) != 1 || cli.IsGlob(ask.Units[0]) || len(ask.Machines) > 1 || ask.Until+ask.Priority+ask.Grep+ask.Boot != "" {
		return cli.Failure(api.ExitFailed, "journal: the control machines have an older clusterd, which knows only --lines, --follow, --since and --machine, for one unit; upgrade them")
	}
	options := api.JournalOptions{Lines: ask.Lines, Follow: ask.Follow, Since: ask.Since, Output: output}
	return client.Journal(ctx, unit.Name(ask.Units[0]), registry.MachineID(strings.Join(ask.Machines, "")), options, p.Stdout)
}

// isOlder says that the machine that answered doesn't know the call yet.
func isOlder(err error) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Status == http.StatusNotFound && p.Exit == api.ExitFailed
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
	whenLeft(p, cancel)
	err = ask(reading, client)
	if ctx.Err() == nil && reading.Err() != nil {
		return nil // the reader had enough
	}
	return err
}

// whenLeft calls do once nobody reads standard output any more.
func whenLeft(p *cli.Program, do func()) {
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
