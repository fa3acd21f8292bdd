package unitcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// NewAutoUpdate builds the command auto-update.
func NewAutoUpdate(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "auto-update [UNIT...]",
		Short: "Give units with AutoUpdate= the newest image of the same name",
		Long: `Give running units with AutoUpdate= in [Container] the newest image of the same name.
With AutoUpdate=registry it comes from the image registry, with AutoUpdate=local it is
the one on the unit's machine. The machine asks the image registry with its own logins.

The new image is a new version of the unit, see clusterctl history. Instances change
one after the other, and one that fails goes back to the previous image.

UPDATED is true, false (there is no other image), pending (there is one), failed or
rolled back.`,
		Example: `  clusterctl auto-update --dry-run
  clusterctl auto-update 'web@*'

Each night, by a unit of the cluster, on the control machine m1:
  # auto-update.timer
  [Timer]
  OnCalendar=daily
  RandomizedDelaySec=15min

  # auto-update.service
  [Service]
  Type=oneshot
  ExecStart=clusterctl auto-update
  [X-Cluster]
  MachineMetadata=hostname=m1`,
		Args: cobra.ArbitraryArgs,
	}
	table := output.AddTableFlags(cmd, updateColumns, "unit", "container", "image", "policy", "updated")
	dry := cmd.Flags().Bool("dry-run", false, "show which units have a new image, and change nothing; exit 8 if any has")
	wait := await.AddFlags(cmd)
	cmd.RunE = wait.Checked(cmd.Name(), p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		rows, err := updatable(cmd.Context(), p, client, args)
		if err != nil {
			return err
		}
		if !*dry {
			if err := postponeReleasing(cmd.Context(), p, client, rows); err != nil {
				return err
			}
		}
		pending := slices.ContainsFunc(rows, updateRow.isDue)
		if pending && *dry {
			err = update.ShowDryRun(cmd.Context(), p, client, "auto-update", updateRequest(rows))
		} else if pending {
			err = updateImages(cmd.Context(), p, client, rows, wait)
		}
		for _, r := range rows {
			if r.Error != "" {
				err = errors.Join(err, cli.Failure(api.ExitFailed, "auto-update %s: %s", r.Unit, r.Error))
			}
		}
		if err == nil && pending && *dry {
			err = cli.ExitStatus(api.ExitChanges)
		}
		all := struct {
			Updates []updateRow `json:"updates"`
		}{rows}
		return errors.Join(output.PrintList(p.Stdout, table, updateColumns, rows, all), err)
	}))
	return cmd
}

// updateRow is a unit with AutoUpdate=, and what became of it.
type updateRow struct {
	api.Update
	Updated string `json:"updated"`

	postponed bool // see postponeReleasing
}

func (r updateRow) isDue() bool { return r.Updated == updatePending && !r.postponed }

// postponeReleasing leaves the units of sets with a release under way to the next run. A new image
// would restart them amid that release, and perhaps under its migration.
func postponeReleasing(ctx context.Context, p *cli.Program, client *api.Client, rows []updateRow) error {
	if !slices.ContainsFunc(rows, updateRow.isDue) {
		return nil
	}
	list, err := api.SetsCall.Do(ctx, client, api.None{})
	if err != nil {
		return fmt.Errorf("auto-update: %w", err)
	}
	ahead := map[string]string{}
	for _, set := range list.Sets {
		ahead[set.Name] = await.Ahead(set, 0)
	}
	units, err := cli.Lookup(ctx, client, output.Map(rows, func(r updateRow) unit.Name { return r.Unit }))
	if err != nil {
		return fmt.Errorf("auto-update: %w", err)
	}
	for i, r := range rows {
		if release := ahead[units[r.Unit].Set]; r.isDue() && release != "" {
			rows[i].postponed = true
			p.Warn(fmt.Sprintf("%s keeps its image during %s; run auto-update again after that", r.Unit, release))
		}
	}
	return nil
}

// What podman auto-update says of a unit.
const (
	updateTrue       = "true"
	updateFalse      = "false"
	updatePending    = "pending"
	updateFailed     = "failed"
	updateRolledBack = "rolled back"
)

func updateColumns(full bool) []output.Column[updateRow] {
	return []output.Column[updateRow]{
		{Name: "unit", Cell: func(r updateRow) string { return string(r.Unit) }},
		{Name: "container", Cell: func(r updateRow) string { return r.Container }},
		{Name: "image", Cell: func(r updateRow) string { return r.Image }},
		{Name: "policy", Cell: func(r updateRow) string { return r.Policy }},
		{Name: "updated", Cell: func(r updateRow) string { return r.Updated }},
		{Name: "present", Cell: func(r updateRow) string { return shortDigest(r.Present, full) }},
		{Name: "newest", Cell: func(r updateRow) string { return shortDigest(r.Newest, full) }},
	}
}

// updatable asks which of the units have a new image available.
func updatable(ctx context.Context, p *cli.Program, client *api.Client, args []string) ([]updateRow, error) {
	named, err := cli.ResolveUnits(ctx, client, "auto-update", args)
	if err != nil {
		return nil, err
	}
	globs, err := cli.NameGlobs(args)
	if err != nil {
		return nil, err
	}
	found, err := client.Updates(ctx, globs...)
	if err != nil {
		return nil, fmt.Errorf("auto-update: %w", err)
	}
	rows := make([]updateRow, len(found.Updates))
	for i, u := range found.Updates {
		rows[i] = updateRow{Update: u, Updated: updateFalse}
		switch {
		case u.Error != "":
			rows[i].Updated = updateFailed
		case u.Pending():
			rows[i].Updated = updatePending
		}
	}
	for _, u := range named {
		if !slices.ContainsFunc(rows, func(r updateRow) bool { return r.Unit == u.Name }) && !cli.IsGlob(args[0]) {
			p.Note("clusterctl: note: %s isn't updated: only units that run and have AutoUpdate= in [Container] are", u.Name)
		}
	}
	return rows, nil
}

// updateRequest returns the changes that give units their new images.
func updateRequest(rows []updateRow) api.Apply {
	request := api.Apply{Why: "auto-update"}
	for _, r := range rows {
		if !r.isDue() {
			continue
		}
		change := api.Change{Name: r.Unit, Existing: true, File: r.Hash, Images: map[string]string{r.Image: r.Newest}}
		if r.Built { // it has no digest to pin, and may be a different image tomorrow
			change.Images[r.Image], change.Restart = "", true
		}
		request.Changes = append(request.Changes, change)
	}
	return request
}

// updateImages gives units their new images, and says in the rows how that went.
func updateImages(ctx context.Context, p *cli.Program, client *api.Client, rows []updateRow, wait *await.Flags) error {
	applied, err := client.Apply(ctx, updateRequest(rows))
	if err != nil {
		return fmt.Errorf("auto-update: %w", err)
	}
	update.NoteApplied(p, applied, nil)
	if wait.NoBlock {
		return nil
	}
	goals := output.Map(applied.Units, func(u api.Unit) deploy.Goal {
		return deploy.Goal{Verb: deploy.VerbStart, Typed: "auto-update", Name: u.Name, Generation: u.Generation}
	})
	aside := *p // the result is a table
	aside.Stdout = p.Stderr
	err = await.Wait(ctx, &aside, client, "auto-update", goals, wait.Timeout)
	now, unknown := cli.Lookup(ctx, client, output.Map(applied.Units, func(u api.Unit) unit.Name { return u.Name }))
	if unknown != nil {
		return errors.Join(err, unknown)
	}
	for i := range rows {
		if at := slices.IndexFunc(goals, func(g deploy.Goal) bool { return g.Name == rows[i].Unit }); at >= 0 {
			rows[i].Updated = updated(goals[at], now[rows[i].Unit])
		}
	}
	return err
}

// updated says how far a unit's new image is.
func updated(g deploy.Goal, u api.Unit) string {
	if r := u.Rollout; r != nil && r.Failed != "" && r.Generation >= g.Generation {
		return updateRolledBack
	}
	switch o := g.Evaluate(u); {
	case !o.Done:
		return updatePending
	case o.Err != nil:
		return updateFailed
	}
	return updateTrue
}
