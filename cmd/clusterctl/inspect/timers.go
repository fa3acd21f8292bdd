package inspect

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
)

// timerColumns are systemctl's, and the machine.
func timerColumns(now time.Time) func(full bool) []output.Column[unitRow] {
	next := func(r unitRow) (t time.Time) {
		if r.State != nil {
			t = r.State.NextTrigger
		}
		return t
	}
	last := func(r unitRow) (t time.Time) {
		if r.State != nil {
			t = r.State.LastTrigger
		}
		return t
	}
	return func(full bool) []output.Column[unitRow] {
		return []output.Column[unitRow]{
			{Name: "next", Cell: func(r unitRow) string { return moment(next(r)) }},
			{Name: "left", Cell: func(r unitRow) string { return span(next(r).Sub(now), next(r)) }},
			{Name: "last", Cell: func(r unitRow) string { return moment(last(r)) }},
			{Name: "passed", Cell: func(r unitRow) string { return span(now.Sub(last(r)), last(r)) }},
			{Name: "unit", Cell: func(r unitRow) string { return string(r.Unit.Name) }},
			{Name: "activates", Cell: func(r unitRow) string { return string(r.Unit.Activates) }},
			{Name: "machine", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return deploy.Place(s, full) }) }},
			{Name: "hostname", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return s.Hostname }) }},
			{Name: "active", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return s.Active }) }},
		}
	}
}

// moment is a time as systemctl writes it; nothing for none.
func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("Mon 2006-01-02 15:04:05 MST")
}

// span is how long it is until or since a moment, in its two largest units as systemctl
// has it; nothing for no moment.
func span(d time.Duration, of time.Time) string {
	if of.IsZero() {
		return ""
	}
	const day = 24 * time.Hour
	units := []struct {
		name string
		is   time.Duration
	}{{"y", 365 * day}, {"month", 30 * day}, {"w", 7 * day}, {"d", day}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}}
	text := ""
	d = max(d, 0)
	for i, u := range units {
		if d < u.is {
			continue
		}
		text = counting(int(d/u.is), u.name)
		if i+1 < len(units) {
			if rest := int(d % u.is / units[i+1].is); rest > 0 {
				text += " " + counting(rest, units[i+1].name)
			}
		}
		return text
	}
	return "0s"
}

// counting is a number with its unit, such as 2min or 2 months.
func counting(n int, of string) string {
	switch {
	case of == "month" && n > 1:
		of = " months"
	case of == "month":
		of = " month"
	}
	return strconv.Itoa(n) + of
}

func NewListTimers(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list-timers [PATTERN...]",
		Short: "List the timers on machines, the next to elapse first",
		Long: "Print a line for each timer and machine. A timer keeps its last run when it moves to another\n" +
			"machine. If it elapses several times a minute, LAST and NEXT may be 10 seconds old.",
		Example: `  clusterctl list-timers
  clusterctl list-timers 'backup*' --fields next,unit,machine --no-legend`,
	}
	columns := timerColumns(time.Now())
	flags := output.AddTableFlags(cmd, columns, "next", "left", "last", "passed", "unit", "activates", "machine")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := listUnits(p, cmd, args)
		if err != nil {
			return err
		}
		timers := slices.DeleteFunc(slices.Clone(list.Units), func(u api.Unit) bool {
			return u.Name.Type() != "timer" || len(u.States) == 0 && !deploy.Wanted(u)
		})
		rows := unitRows(timers, false)
		slices.SortStableFunc(rows, func(a, b unitRow) int {
			return cmp.Compare(nextOrder(a), nextOrder(b))
		})
		if err := output.PrintList(p.Stdout, flags.ForTerminal(cmd, p.Stdout, "machine", "last", "activates", "passed"), columns, rows, append([]api.Unit{}, timers...)); err != nil {
			return err
		}
		return p.NoteStale(list.Stale)
	}
	return cmd
}

// nextOrder sorts timers by when they elapse next; timers that won't elapse come last.
func nextOrder(r unitRow) int64 {
	if r.State == nil || r.State.NextTrigger.IsZero() {
		return 1<<63 - 1
	}
	return r.State.NextTrigger.UnixMicro()
}
