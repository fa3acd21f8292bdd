package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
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

func (r unitRow) machine() string {
	if r.State == nil {
		return ""
	}
	return string(r.State.Machine)
}

// sub is systemd's SUB state; what must not go unnoticed follows it in brackets.
func (r unitRow) sub() string {
	if r.State == nil {
		if r.Unit.Finished {
			return finished(r.Unit)
		}
		if !deploy.Wanted(r.Unit) {
			return "dead"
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
	case r.Unit.Behind:
		notes = append(notes, "behind")
	case r.Unit.Rollout != nil && r.Unit.Rollout.Failed == "" && s.Generation < r.Unit.Rollout.Generation:
		notes = append(notes, "waits for its turn") // it still runs the previous version
	}
	if s.Reason != "" {
		notes = append(notes, s.Reason)
	}
	if p := r.Unit.Pending; p != nil && p.Text != "" && (s.Assigned == "loaded" || s.Assigned == "launched") {
		notes = append(notes, "pending: "+p.Text)
	}
	sub := cmp.Or(s.Sub, "assigned")
	if len(notes) > 0 {
		sub += " (" + strings.Join(notes, "; ") + ")"
	}
	return strings.ReplaceAll(sub, "\n", "; ")
}

// finished says how a job's run ended, for a job that is no longer on any machine.
func finished(u api.Unit) string {
	if u.Failure != "" {
		return "failed (" + u.Failure + ")"
	}
	return "finished"
}

func (r unitRow) of(field func(*api.UnitState) string) string {
	if r.State == nil {
		return ""
	}
	return field(r.State)
}

// active is systemd's ACTIVE state; a unit that is to be nowhere is inactive.
func (r unitRow) active() string {
	if r.State == nil && !deploy.Wanted(r.Unit) {
		return "inactive"
	}
	return r.of(func(s *api.UnitState) string { return s.Active })
}

func unitColumns(full bool) []output.Column[unitRow] {
	return []output.Column[unitRow]{
		{Name: "unit", Cell: func(r unitRow) string { return string(r.Unit.Name) }},
		{Name: "machine", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return deploy.Place(s, full) }) }},
		{Name: "load", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return s.Load }) }},
		{Name: "active", Cell: unitRow.active},
		{Name: "sub", Cell: unitRow.sub},
		{Name: "hash", Cell: func(r unitRow) string {
			return output.ShortHash(unit.Hash(r.of(func(s *api.UnitState) string { return string(s.Hash) })), full)
		}},
		{Name: "target", Cell: func(r unitRow) string { return r.Unit.Target }},
		{Name: "hostname", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return s.Hostname }) }},
		{Name: "desc", Cell: func(r unitRow) string { return r.Unit.Description }},
		{Name: "health", Cell: unitRow.health},
		{Name: "restarts", Cell: unitRow.restarts},
		{Name: "since", Cell: func(r unitRow) string { return r.of(func(s *api.UnitState) string { return ago(s.Since) }) }},
	}
}

// health is what the check of the unit's container says, with the reason if it is
// unhealthy.
func (r unitRow) health() string {
	return r.of(func(s *api.UnitState) string {
		if s.HealthReason == "" {
			return s.Health
		}
		return s.Health + " (" + s.HealthReason + ")"
	})
}

// restarts is how often the unit was started again by itself; empty for never.
func (r unitRow) restarts() string {
	return r.of(func(s *api.UnitState) string { return strings.TrimPrefix(fmt.Sprint(s.Restarts), "0") })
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
	if u.Global {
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
		known := []api.Unit{}
		for _, u := range list.Units {
			if u.Known {
				known = append(known, u)
			}
		}
		slices.SortFunc(known, func(a, b api.Unit) int { return cmp.Compare(a.Name, b.Name) })
		if err := output.PrintList(p.Stdout, flags.ForTerminal(cmd, p.Stdout, "target", "hash"), fileColumns, known, known); err != nil {
			return err
		}
		return p.NoteStale(list.Stale)
	}
	return cmd
}
