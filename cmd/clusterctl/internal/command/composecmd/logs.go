package composecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

type logOptions struct {
	follow, timestamps, noPrefix bool
	since, until                 string
	lines                        int // of each unit; negative: all
	index                        int
}

func (o *logOptions) addFormatFlags(cmd *cobra.Command, timestampsShort string) {
	cmd.Flags().BoolVarP(&o.timestamps, "timestamps", timestampsShort, false, "print the time of each line")
	cmd.Flags().BoolVar(&o.noPrefix, "no-log-prefix", false, "don't print the service before each line")
	ignore(cmd, "no-color")
}

func (c *command) newLogs() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "logs [SERVICE...]",
		Short:   "Print the output of services",
		Example: "  clusterctl compose logs --tail 20 web",
	}
	o, flags := logOptions{lines: -1}, cmd.Flags()
	flags.BoolVarP(&o.follow, "follow", "f", false, "keep printing new lines, until the services have ended")
	tail := flags.StringP("tail", "n", "all", "how many of the last lines of each replica to print")
	flags.StringVar(&o.since, "since", "", "only lines since this time, such as 42m or 2026-12-24T03:00:00Z")
	flags.StringVar(&o.until, "until", "", "only lines until this time")
	flags.IntVar(&o.index, "index", 0, "only the replica with this number")
	o.addFormatFlags(cmd, "t")
	cmd.RunE = c.onDeployed(func(ctx context.Context, d *deployed) (err error) {
		if *tail != "all" {
			if o.lines, err = strconv.Atoi(*tail); err != nil {
				return cli.UsageError("compose logs: --tail %s is not a number; give one, or all", *tail)
			}
		}
		return c.logs(ctx, d, o)
	})
	return cli.With(cli.PrintsData, cmd)
}

func (c *command) logs(ctx context.Context, d *deployed, o logOptions) error {
	ask := api.JournalRequest{Lines: -1, Since: o.since, Until: o.until}
	labels, width := map[unit.Name]string{}, 0
	for _, r := range d.replicas(d.chosen()...) {
		if o.index != 0 && r.index != o.index || labels[r.Name] != "" {
			continue
		}
		label := fmt.Sprintf("%s-%d", r.service, r.index)
		if r.Global && o.index == 0 { // its copies are one unit
			label = r.service
		} else if r.Global {
			ask.Machines = append(ask.Machines, string(r.on.Machine))
		}
		labels[r.Name], labels[r.Name.StandIn()], width = label, label, max(width, len(label))
		ask.Units = append(ask.Units, string(r.Name))
	}
	if len(ask.Units) == 0 {
		c.p.Note("clusterctl: note: %s", cmp.Or(d.leftOut(d.request.Services...), "no such replica is deployed; for earlier output, see clusterctl journal "+d.name+"-SERVICE"))
		return nil
	}
	print := func(l journalcmd.Line) error {
		if l.BySystemd {
			return nil
		}
		if o.timestamps {
			l.Text = l.Time.UTC().Format("2006-01-02T15:04:05.000000000Z ") + l.Text
		}
		if !o.noPrefix {
			l.Text = fmt.Sprintf("%-*s  | %s", width, cmp.Or(labels[l.Unit], string(l.Unit)), l.Text)
		}
		_, err := fmt.Fprintln(c.p.Stdout, l.Text)
		return err
	}
	err := journalcmd.WhileRead(ctx, c.p, func(ctx context.Context, _ *api.Client) error { return c.readLogs(ctx, d, ask, o, print) })
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	return nil
}

// readLogs prints the lines until now, and then follows. So the end of the services cuts off no old lines.
func (c *command) readLogs(ctx context.Context, d *deployed, ask api.JournalRequest, o logOptions, print func(journalcmd.Line) error) (err error) {
	now, follows := time.Now(), o.follow && o.until == ""
	if follows {
		ask.Until = now.Format(time.RFC3339Nano)
	}
	var last time.Time // by the machines' clocks, which may be behind this one
	printOld := func(l journalcmd.Line) error {
		if l.Time.After(last) {
			last = l.Time
		}
		return print(l)
	}
	if o.lines < 0 {
		err = journalcmd.ReadLines(ctx, c.p, d.client, ask, printOld)
	}
	for i := 0; i < len(ask.Units) && o.lines > 0 && err == nil; i++ {
		one := ask
		one.Units = ask.Units[i : i+1]
		err = c.tail(ctx, d, one, o.lines, printOld)
	}
	if err != nil || !follows {
		return err
	}
	ask.Since, ask.Until = cmp.Or(last, now).Add(time.Microsecond).Format(time.RFC3339Nano), ""
	return c.follow(ctx, d, ask, print)
}

// tail prints the last lines of a program. The journal counts systemd's lines too, so it may be asked for more.
func (c *command) tail(ctx context.Context, d *deployed, ask api.JournalRequest, count int, print func(journalcmd.Line) error) error {
	var lines []journalcmd.Line
	ask.Lines = count
	for more := true; more && len(lines) < count; ask.Lines = 2*ask.Lines + 20 {
		lines = nil
		if err := journalcmd.ReadLines(ctx, c.p, d.client, ask, func(l journalcmd.Line) error { lines = append(lines, l); return nil }); err != nil {
			return err
		}
		more = len(lines) >= ask.Lines
		lines = slices.DeleteFunc(lines, func(l journalcmd.Line) bool { return l.BySystemd })
	}
	for _, l := range lines[max(0, len(lines)-count):] {
		if err := print(l); err != nil {
			return err
		}
	}
	return nil
}

// follow prints new lines until the services have been stopped for some seconds: an update stops them too.
func (c *command) follow(ctx context.Context, d *deployed, ask api.JournalRequest, print func(journalcmd.Line) error) error {
	const stoppedPolls = 4
	reading, stop := context.WithCancel(ctx)
	ended, stopped := make(chan error), 0
	go func() {
		err := c.poll(reading, d, func(now *deployed) (bool, error) {
			if stopped++; slices.ContainsFunc(now.replicas(d.chosen()...), func(r replica) bool { return !r.isStopped() }) {
				stopped = 0
			}
			return stopped == stoppedPolls, nil
		})
		stop()
		ended <- err
	}()
	ask.Follow = true
	err := journalcmd.ReadLines(reading, c.p, d.client, ask, print)
	wasStopped := reading.Err() != nil
	stop()
	if why := <-ended; wasStopped {
		return why
	}
	return err
}
