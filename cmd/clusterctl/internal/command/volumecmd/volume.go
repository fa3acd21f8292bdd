package volumecmd

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const volumeLong = `

A unit stays with its named volumes. While their machine is away the unit waits, and a drain
leaves it there. With Data=fresh in [X-Cluster] it may start elsewhere, with empty volumes.
With Copies=2 it starts on a standby copy of them, and a drain moves both.`

// NewVolume builds the command volume.
func NewVolume(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "volume",
		Aliases: []string{"volumes"},
		Short:   "List the named volumes of all machines, move and remove them",
		Long:    "List the named volumes of all machines, move and remove them." + volumeLong,
		Example: "  clusterctl volume move pgdata m2 --stop",
	})
	cmd.AddCommand(newVolumeList(p), cli.With(cli.TakesReason, newVolumeMove(p)), cli.With(cli.TakesReason, newVolumeRemove(p)),
		cli.With(cli.TakesReason, newVolumePromote(p)), newVolumeProblems(p), newVolumeAcknowledge(p))
	cmd.AddCommand(cli.With(cli.TakesReason|cli.PrintsData|cli.CleansUp, newVolumeExport(p)), cli.With(cli.TakesReason, newVolumeImport(p)))
	cmd.AddCommand(cli.With(cli.TakesReason, newVolumeSnapshot(p)), newVolumeSnapshots(p), cli.With(cli.TakesReason, newVolumeRestore(p)))
	cmd.AddCommand(cli.With(cli.TakesReason, newVolumeBackup(p)), cli.With(cli.TakesReason, newVolumeCheck(p)), cli.With(cli.TakesReason, newVolumeScrub(p)))
	cmd.AddCommand(newVolumeBackups(p), newVolumeOperations(p), cli.With(cli.TakesReason, newVolumeCancel(p)))
	return cmd
}

func volumeColumns(bool) []output.Column[api.Volume] {
	return []output.Column[api.Volume]{
		{Name: "name", Cell: func(v api.Volume) string { return v.Name }},
		{Name: "machine", Cell: func(v api.Volume) string {
			text := v.Called()
			if v.MachineIs != api.StateAlive {
				text += " (" + v.MachineIs + ")"
			}
			return text
		}},
		{Name: "id", Cell: func(v api.Volume) string { return string(v.Machine) }},
		{Name: "size", Cell: func(v api.Volume) string {
			if v.Bytes == 0 {
				return "-"
			}
			return phrase.Size(v.Bytes)
		}},
		{Name: "units", Cell: func(v api.Volume) string { return phrase.Join(v.Units, ",") }},
		{Name: "used", Cell: func(v api.Volume) string { return output.LocalTime(v.Used, time.DateTime) }},
		{Name: "standbys", Cell: describeStandbys},
		{Name: "backup", Cell: func(v api.Volume) string {
			if v.Backup == nil {
				return "-"
			}
			return output.LastBackup(*v.Backup, time.Now())
		}},
	}
}

func newVolumeList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the named volumes, where they are and which units used them",
		Long:    "List the named volumes, where they are and which units used them, the latest first; USED is the time of that use." + volumeLong,
		Example: "  clusterctl volume list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, volumeColumns, "name", "machine", "size", "units", "used")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := client.Volumes(cmd.Context())
		if err != nil {
			return fmt.Errorf("volume list: %w", err)
		}
		if AddLags(cmd.Context(), client, list.Volumes); slices.ContainsFunc(list.Volumes, isReplicated) && !cmd.Flags().Changed("fields") {
			_ = cmd.Flags().Set("fields", "name,machine,size,units,used,standbys") // they exist
		}
		if err := output.PrintList(p.Stdout, flags, volumeColumns, list.Volumes, list.Volumes); err != nil {
			return err
		}
		for _, v := range list.Volumes {
			if isReplicated(v) && v.Replication.OnGrant {
				p.Note("clusterctl: note: %s is still served by %s, which only its standbys hear; see clusterctl volume problems", v.Name, v.Called())
			}
			noteConfirmation(p, v)
			if whole, partial := v.PartialOf(); partial {
				p.Note("clusterctl: note: %s on %s is left from an interrupted move; to continue: clusterctl volume move %s %[2]s; to discard it: clusterctl volume rm %[1]s --machine %[2]s", v.Name, v.Called(), whole)
			}
		}
		return p.NoteStale(list.Stale)
	})
	return cmd
}

// currentVolumes lists the volumes for a command that changes the named ones. The name of a
// .volume file is an error that gives the name of its volume.
func currentVolumes(ctx context.Context, client *api.Client, verb string, names []string) ([]api.Volume, error) {
	list, err := client.Volumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	if list.Stale > 0 {
		return nil, cli.Failure(api.ExitNoAnswer, "%s: the cluster store does not answer, and nothing was changed; a majority of the control machines must be up", verb)
	}
	for _, name := range names {
		maker, isFile := unit.Quadlet{Section: "Volume", Ending: "-volume"}.Service(filepath.Base(name))
		if !isFile || len(copiesOf(list.Volumes, name)) > 0 {
			continue
		}
		var made []string
		for _, v := range list.Volumes {
			if slices.Contains(v.Units, unit.Name(maker)) {
				made = append(made, v.Name)
			}
		}
		if len(made) > 0 {
			return nil, cli.Failure(api.ExitUnknown, "%s: %s is a unit file; give the name of its volume: %s", verb, name, strings.Join(slices.Compact(made), " or "))
		}
	}
	return list.Volumes, nil
}

func copiesOf(all []api.Volume, name string) []api.Volume {
	return slices.DeleteFunc(slices.Clone(all), func(v api.Volume) bool { return v.Name != name })
}

// olderCopy returns the copy that units would fall back to without v; false if there is none,
// or if v is not the newest.
func olderCopy(all []api.Volume, v api.Volume) (api.Volume, bool) {
	others := slices.DeleteFunc(copiesOf(all, v.Name), func(other api.Volume) bool { return other.Machine == v.Machine })
	if _, partial := v.PartialOf(); partial || len(others) == 0 {
		return api.Volume{}, false
	}
	next := slices.MaxFunc(others, func(a, b api.Volume) int { return a.Used.Compare(b.Used) })
	return next, !next.Used.After(v.Used)
}

// findVolume returns the volume that is meant, ignoring the machine passed as but, which is the
// target of a move.
func findVolume(all []api.Volume, verb, name, machine, but string) (api.Volume, error) {
	found := slices.DeleteFunc(slices.Clone(all), func(v api.Volume) bool {
		return v.Name != name || but != "" && string(v.Machine) == but || machine != "" && string(v.Machine) != machine
	})
	switch len(found) {
	case 0:
		if but != "" && slices.ContainsFunc(all, func(v api.Volume) bool { return v.Name == name }) {
			return api.Volume{}, cli.Failure(api.ExitFailed, "%s: %s is there already", verb, name)
		}
		return api.Volume{}, cli.Failure(api.ExitUnknown, "%s: no such volume %s; see clusterctl volume list", verb, name)
	case 1:
		return found[0], nil
	}
	on := output.Map(found, api.Volume.Called)
	flag := "--machine"
	if but != "" {
		flag = "--from"
	}
	return api.Volume{}, cli.UsageError("%s: %s is on several machines: %s; choose one with %s MACHINE", verb, name, strings.Join(on, ", "), flag)
}

func newVolumeRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"remove"},
		Short:   "Remove a volume and its data",
		Long:    "Remove a volume and its data. A volume that a running unit uses is not removed.\nOne that has backups gets a last backup first, and stays if that fails.\n\nA replicated volume is removed with all its copies. Snapshots that it shares with other volumes keep\nits data until they expire or are deleted.\n\nThe partial copy that an interrupted move has left is called .coming.NAME.",
		Example: "  clusterctl volume rm pgdata --yes",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
	}
	machine := cmd.Flags().String("machine", "", "the machine to remove it from, if several have it")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	allowNoBackup := cli.AddAllowNoBackup(cmd)
	dry := cli.AddDryRun(cmd)
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		ctx := cmd.Context()
		if *machine != "" {
			m, err := cli.FindMachine(ctx, client, "volume rm", *machine)
			if err != nil {
				return err
			}
			*machine = string(m.ID)
		}
		all, err := currentVolumes(ctx, client, "volume rm", args)
		if err != nil {
			return err
		}
		v, err := findVolume(all, "volume rm", args[0], *machine, "")
		if err != nil {
			return err
		}
		on := v.Called()
		if r := v.Replication; r != nil { // all copies go
			on = strings.Join(append([]string{on}, output.Map(r.Standbys, func(s api.Standby) string { return output.HostOf(s.MachineName) })...), ", ")
		} else if len(args) > 1 {
			return cli.UsageError("volume rm: remove one volume at a time; only volumes that are replicated together are removed together")
		}
		names := strings.Join(args, ", ")
		if older, ok := olderCopy(all, v); ok {
			p.WarnAlways(fmt.Sprintf("%s has the newest copy of %s; without it, units that follow this volume would start on the older copy on %s", on, v.Name, older.Called()))
		}
		r := removal{p: p, client: client, names: args, first: v, allowNoBackup: *allowNoBackup}
		r.findBackedUp(all)
		if *dry {
			return r.plan(ctx, on)
		}
		if !*yes {
			what := names + " on " + on
			if v.Bytes > 0 {
				what += ", " + phrase.Size(v.Bytes)
			}
			if len(v.Units) > 0 {
				what += ", of " + phrase.Join(v.Units, ",")
			}
			if err := p.Confirm(ctx, "volume rm", "Remove "+what+", permanently?"); err != nil {
				return err
			}
			p.GiveConsent()
		}
		if err := r.run(ctx); err != nil {
			return fmt.Errorf("volume rm: %w", err)
		}
		reportRemoval(p, args, v)
		fmt.Fprintf(p.Stdout, "Volume %s removed from %s\n", names, on)
		return nil
	})
	return cmd
}

func newVolumeProblems(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "problems",
		Short: "List lost data, and duplicate volumes",
		Long: `List all problems with units' data, of which status shows only the first:

  - a volume or directory was lost when its machine was removed, so that its units wait
  - several machines have a volume whose name should mean one volume
  - a replicated volume lacks a primary or a current standby, or has writes that were set aside

A problem stays until it is solved or acknowledged.`,
		Example: "  clusterctl volume problems",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			list, err := client.DataProblems(cmd.Context(), "")
			if err != nil {
				return fmt.Errorf("volume problems: %w", err)
			}
			if len(list.Problems)+len(list.Copies) == 0 {
				p.Note("No problems with volumes or directories")
			}
			all := append(output.Map(list.Problems, attention.OfData), output.Map(list.Copies, attention.OfCopies)...)
			p.Answer(problemsResult{Problems: cli.List(all)})
			for _, problem := range all {
				p.PrintProblem(problem)
			}
			return nil
		}),
	}
}

func newVolumeAcknowledge(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "acknowledge VOLUME|PATH...",
		Short: "Acknowledge lost data or a duplicate volume",
		Long: `Take the problems of volumes or directories off the list that status and volume problems show.
No data is changed. Units that have waited for lost data start without it, as after volume promote.`,
		Example: "  clusterctl volume acknowledge pgdata",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			for i, name := range args {
				args[i] = path.Clean(name) // a shell completes a directory with a slash
			}
			done, err := client.AcknowledgeData(cmd.Context(), args)
			if err != nil {
				return fmt.Errorf("volume acknowledge: %w", err)
			}
			for _, problem := range done.Problems {
				t := attention.OfData(problem)
				p.Report.Changed(cli.Change{Kind: "volume", Name: problem.Volume, Action: "acknowledge"})
				fmt.Fprintf(p.Stdout, "Acknowledged: %s %s\n", t.About, t.What)
			}
			return nil
		}),
	}
}
