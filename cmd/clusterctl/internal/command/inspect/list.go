package inspect

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// unitRow is a unit on one machine, or, without a State, one on no machine.
type unitRow struct {
	Unit  api.Unit
	State *api.UnitState
}

// unitRows are the rows of list-units: one for each unit and machine, and one
// for each unit that should be on a machine and is not, or with all set for
// each unit that is on no machine.
func unitRows(units []api.Unit, all bool) []unitRow {
	var rows []unitRow
	for _, u := range units {
		for i := range u.States {
			rows = append(rows, unitRow{u, &u.States[i]})
		}
		if len(u.States) == 0 && (deploy.Wanted(u) || all && !u.Template) {
			rows = append(rows, unitRow{u, nil})
		}
	}
	slices.SortStableFunc(rows, func(a, b unitRow) int {
		return cmp.Or(cmp.Compare(a.Unit.Name, b.Unit.Name), cmp.Compare(a.machine(), b.machine()))
	})
	return rows
}

// state is the unit's state on the row's machine; zero if it is on none.
func (r unitRow) state() api.UnitState {
	if r.State == nil {
		return api.UnitState{}
	}
	return *r.State
}

// place says where the row's unit is; empty if it is on no machine.
func (r unitRow) place(full bool) string {
	if r.State == nil {
		return ""
	}
	return deploy.Place(r.State, full)
}

func (r unitRow) machine() string { return string(r.state().Machine) }

// sub is systemd's SUB state; what must not go unnoticed follows it in brackets.
func (r unitRow) sub() string {
	if r.State == nil {
		if r.Unit.Finished {
			return finished(r.Unit)
		}
		if !deploy.Wanted(r.Unit) {
			return "dead"
		}
		if r.Unit.Overlay {
			return "unused (no member is placed)"
		}
		if r.Unit.Pending != nil && r.Unit.Pending.Text != "" {
			return "pending (" + r.Unit.Pending.Text + ")"
		}
		return "pending (not placed yet)"
	}
	s := r.State
	var notes []string
	if r.Unit.Finished && r.Unit.Failure == "" && s.Active == "inactive" {
		notes = append(notes, "finished")
	}
	if s.MachineIs != "" && s.MachineIs != "alive" {
		notes = append(notes, "machine "+s.MachineIs)
	}
	switch {
	case s.Unclaimed || s.Assigned == "":
		notes = append(notes, "unclaimed")
	case s.Assigned == "gone":
		notes = append(notes, "leaving")
	case deploy.AwaitsStop(r.Unit, s):
		notes = append(notes, "waits for its turn to stop")
	case s.StandIn != nil:
		notes = append(notes, "stand-in "+s.StandIn.State)
	case r.Unit.Behind:
		notes = append(notes, "behind")
	case r.Unit.Rollout != nil && r.Unit.Rollout.Failed == "" && s.Generation < r.Unit.Rollout.Generation:
		notes = append(notes, "waits for its turn") // it still runs the previous version
	}
	if len(r.Unit.OldSecrets) > 0 && s.Assigned != "gone" {
		notes = append(notes, "old secret")
	}
	notes = append(notes, s.Reason, s.Ingress)
	if p := r.Unit.Pending; p != nil && p.Text != "" && (s.Assigned == "loaded" || s.Assigned == "launched") {
		notes = append(notes, "pending: "+p.Text)
	}
	return strings.ReplaceAll(output.WithNotes(cmp.Or(s.Sub, "assigned"), notes...), "\n", "; ")
}

// finished says how a job's run ended, for a job that is no longer on any machine.
func finished(u api.Unit) string {
	if u.Failure != "" {
		return "failed (" + u.Failure + ")"
	}
	return "finished"
}

// active is systemd's ACTIVE state; a unit that is to be nowhere is inactive.
func (r unitRow) active() string {
	if r.State == nil && (!deploy.Wanted(r.Unit) || r.Unit.Overlay) {
		return "inactive"
	}
	return r.state().Active
}

func unitColumns(full bool) []output.Column[unitRow] {
	return []output.Column[unitRow]{
		{Name: "unit", Cell: func(r unitRow) string { return string(r.Unit.Name) }},
		{Name: "machine", Cell: func(r unitRow) string { return r.place(full) }},
		{Name: "load", Cell: func(r unitRow) string { return r.state().Load }},
		{Name: "active", Cell: unitRow.active},
		{Name: "sub", Cell: unitRow.sub},
		{Name: "hash", Cell: func(r unitRow) string { return output.ShortHash(r.state().Hash, full) }},
		{Name: "target", Cell: func(r unitRow) string { return r.Unit.Target }},
		{Name: "hostname", Cell: func(r unitRow) string { return r.state().Hostname }},
		{Name: "desc", Cell: func(r unitRow) string { return r.Unit.Description }},
		{Name: "health", Cell: unitRow.health},
		{Name: "restarts", Cell: unitRow.restarts},
		{Name: "since", Cell: func(r unitRow) string { return ago(r.state().Since) }},
	}
}

// health is what the check of the unit's container says, with the reason if it is
// unhealthy.
func (r unitRow) health() string {
	return output.WithNotes(r.state().Health, r.state().HealthReason)
}

// restarts is how often the unit was started again by itself; empty for never.
func (r unitRow) restarts() string {
	return strings.TrimPrefix(fmt.Sprint(r.state().Restarts), "0")
}

// listUnits asks for the units that match patterns, or all, and warns of those
// that are broken.
func listUnits(p *cli.Program, cmd *cobra.Command, patterns []string) (api.Units, error) {
	client, err := p.Client()
	if err != nil {
		return api.Units{}, err
	}
	globs, err := cli.NameGlobs(patterns)
	if err != nil {
		return api.Units{}, fmt.Errorf("%s: %w", cmd.Name(), err)
	}
	list, err := client.Units(cmd.Context(), globs...)
	if err != nil {
		return api.Units{}, fmt.Errorf("%s: %w", cmd.Name(), err)
	}
	p.Warn(list.Notice)
	for _, u := range list.Units {
		if u.Broken != "" {
			p.Note("clusterctl: warning: %s is broken: %s", u.Name, u.Broken)
		}
	}
	return list, nil
}

// fileState is how close a unit is to its target, in fleet's words.
func fileState(u api.Unit) string {
	if u.Global || u.Overlay {
		return ""
	}
	state := "inactive"
	for _, s := range u.States {
		if s.MachineIs == api.StateSilent && s.Assigned == "launched" {
			return "launched" // as far as is known
		}
		if !s.Reported || s.Load != "loaded" || s.Assigned == "" || s.Assigned == "gone" {
			continue
		}
		if s.Assigned == "launched" && s.Done >= s.Generation {
			return "launched"
		}
		state = "loaded"
	}
	if state == "inactive" && deploy.Wanted(u) && u.Pending != nil {
		return "pending"
	}
	return state
}

// fileTarget is where a unit is to be.
func fileTarget(u api.Unit, called func(*api.UnitState) string) string {
	if u.Global {
		return "global"
	}
	if u.Overlay {
		return "overlay"
	}
	for i := range u.States {
		if s := &u.States[i]; s.Assigned == "loaded" || s.Assigned == "launched" {
			return called(s)
		}
	}
	return ""
}

func fileColumns(full bool) []output.Column[api.Unit] {
	return []output.Column[api.Unit]{
		{Name: "unit", Cell: func(u api.Unit) string { return string(u.Name) }},
		{Name: "hash", Cell: func(u api.Unit) string { return output.ShortHash(u.Hash, full) }},
		{Name: "dstate", Cell: func(u api.Unit) string { return u.Target }},
		{Name: "state", Cell: fileState},
		{Name: "target", Cell: func(u api.Unit) string {
			return fileTarget(u, func(s *api.UnitState) string { return deploy.Place(s, full) })
		}},
		{Name: "hostname", Cell: func(u api.Unit) string { return fileTarget(u, output.MachineOf) }},
		{Name: "global", Cell: func(u api.Unit) string { return fmt.Sprint(u.Global) }},
		{Name: "desc", Cell: func(u api.Unit) string { return u.Description }},
	}
}

// NewListUnitFiles builds the command list-unit-files.
func NewListUnitFiles(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list-unit-files [PATTERN...]",
		Short:   "List the units the cluster knows",
		Long:    "DSTATE is the unit's target state, STATE its current state, TARGET the machine it is placed on.",
		Example: "  clusterctl list-unit-files --full",
	}
	flags := output.AddTableFlags(cmd, fileColumns, "unit", "hash", "dstate", "state", "target")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := listUnits(p, cmd, args)
		if err != nil {
			return err
		}
		known := slices.DeleteFunc(append([]api.Unit{}, list.Units...), func(u api.Unit) bool { return !u.Known })
		slices.SortFunc(known, func(a, b api.Unit) int { return cmp.Compare(a.Name, b.Name) })
		return cli.PrintList(p, flags.ForTerminal(cmd, p.Stdout, "target", "hash"), fileColumns, known, known, list.Stale)
	}
	return cmd
}

// timerColumns are systemctl's, and the machine.
func timerColumns(now time.Time) func(full bool) []output.Column[unitRow] {
	next := func(r unitRow) time.Time { return r.state().NextTrigger }
	last := func(r unitRow) time.Time { return r.state().LastTrigger }
	return func(full bool) []output.Column[unitRow] {
		return []output.Column[unitRow]{
			{Name: "next", Cell: func(r unitRow) string { return moment(next(r)) }},
			{Name: "left", Cell: func(r unitRow) string { return span(next(r).Sub(now), next(r)) }},
			{Name: "last", Cell: func(r unitRow) string { return moment(last(r)) }},
			{Name: "passed", Cell: func(r unitRow) string { return span(now.Sub(last(r)), last(r)) }},
			{Name: "unit", Cell: func(r unitRow) string { return string(r.Unit.Name) }},
			{Name: "activates", Cell: func(r unitRow) string { return string(r.Unit.Activates) }},
			{Name: "machine", Cell: func(r unitRow) string { return r.place(full) }},
			{Name: "hostname", Cell: func(r unitRow) string { return r.state().Hostname }},
			{Name: "active", Cell: func(r unitRow) string { return r.state().Active }},
		}
	}
}

// moment is a time as systemctl writes it; nothing for none.
func moment(t time.Time) string { return output.LocalTime(t, "Mon 2006-01-02 15:04:05 MST") }

// NewListTimers builds the command list-timers.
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
		return cli.PrintList(p, flags.ForTerminal(cmd, p.Stdout, "machine", "last", "activates", "passed"), columns, rows, append([]api.Unit{}, timers...), list.Stale)
	}
	return cmd
}

// nextOrder sorts timers by when they elapse next; timers that won't elapse come last.
func nextOrder(r unitRow) int64 {
	if r.state().NextTrigger.IsZero() {
		return math.MaxInt64
	}
	return r.State.NextTrigger.UnixMicro()
}
