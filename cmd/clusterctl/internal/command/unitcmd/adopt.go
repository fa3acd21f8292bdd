package unitcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// NewAdopt builds the command adopt.
func NewAdopt(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "adopt [UNIT...]",
		Short: "Add units that only machines know to the cluster, after a restore",
		Long: `Add units to the cluster that run on machines, but that the cluster doesn't know,
or knows with another text. Such units exist after clusterd restore: they were
started or changed after the backup. No unit restarts. Without a name the command
lists them, and changes nothing.`,
		Example: `  clusterctl adopt
  clusterctl adopt '*'`,
	}
	why := cli.AddMessageFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		globs, err := cli.NameGlobs(args)
		if err != nil {
			return fmt.Errorf("adopt: %w", err)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		list, err := client.Units(cmd.Context(), globs...)
		if err != nil {
			return fmt.Errorf("adopt: %w", err)
		}
		found := strays(list.Units)
		if len(args) == 0 {
			reportStrays(p, found)
			for _, s := range found {
				fmt.Fprintf(p.Stdout, "%s\t%s\t%s\n", s.unit, deploy.Place(s.state, false), s.why)
			}
			return nil
		}
		if len(found) == 0 {
			return cli.Failure(api.ExitUnknown, "adopt: no machine has such a unit that differs from the cluster's; see clusterctl adopt")
		}
		return adopt(cmd.Context(), p, client, found, *why)
	}
	return cmd
}

// stray is a unit that differs between a machine and the cluster.
type stray struct {
	unit  unit.Name
	state *api.UnitState
	why   string
}

func strays(units []api.Unit) []stray {
	var found []stray
	for _, u := range units {
		for i := range u.States {
			s := &u.States[i]
			running := s.Active != "" && s.Active != "inactive" && s.Active != "failed"
			keepsText := s.Done == s.Generation || s.JustClaimed
			switch {
			case !running || s.Hash == "" || u.Target == "gone":
				continue
			case s.Unclaimed:
				found = append(found, stray{u.Name, s, "unclaimed"})
			case keepsText && s.Hash != u.Hash && u.Rollout == nil:
				found = append(found, stray{u.Name, s, "another text"})
			default:
				continue
			}
			break // one copy's text counts as the unit's
		}
	}
	return found
}

func adopt(ctx context.Context, p *cli.Program, client *api.Client, found []stray, why string) error {
	request := api.Apply{Files: map[unit.Hash][]byte{}, Why: why, AllowUnknown: true}
	for _, s := range found {
		text, err := client.UnitText(ctx, s.unit, s.state.Machine)
		if err != nil {
			return fmt.Errorf("adopt: %w", err)
		}
		hash := unit.HashOf(text)
		request.Files[hash] = text
		request.Changes = append(request.Changes, api.Change{Name: s.unit, File: hash, Replace: true, Target: "launched"})
	}
	applied, err := client.Apply(ctx, request)
	if err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	update.NoteApplied(p, applied, nil)
	for _, s := range found {
		p.Report.Changed(cli.Change{
			Kind: "unit", Name: string(s.unit), Action: "adopt", Machine: output.MachineOf(s.state),
		})
		fmt.Fprintf(p.Stdout, "Unit %s taken up as %s has it\n", s.unit, s.state.Called())
	}
	return nil
}
