package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// applicationRestore is one run of the command restore.
type applicationRestore struct {
	p           *cli.Program
	client      *api.Client
	query       volumecalls.RestoreQuery
	wait        await.Flags
	at          string
	why         *string
	yes, dryRun bool

	// isForNewSite says that only missing data is restored, and that the caller continues the backups.
	isForNewSite bool
}

// NewRestore builds the command restore.
func NewRestore(p *cli.Program) *cobra.Command {
	m := &applicationRestore{p: p}
	cmd := &cobra.Command{
		Use:   "restore {--set SET [--from SET] | UNIT... | --all}",
		Short: "Restore applications' data from their backups",
		Long: `Give all volumes of an application, or of some units, the content of their backups. It shows its
plan, and asks. The units must be loaded, and have Backup=.

The backups are downloaded first, so a failure replaces nothing. Then the units that use the volumes
stop, the present state is kept as a snapshot, and they start again. If their machine is dead, they
start on another. The cluster goes on if the command is interrupted; volume cancel undoes it.

With --all, each application is restored by itself, and one that fails holds up no other.`,
		Example: "  clusterctl restore --set shop --at '2026-12-24 03:00'\n  clusterctl restore --set staging --from shop\n  clusterctl restore ledger --yes\n  clusterctl restore --all",
		Args:    m.checkArgs,
	}
	flags := cmd.Flags()
	flags.StringVar(&m.query.Set, "set", "", "restore the volumes of this application")
	flags.StringVar(&m.query.From, "from", "", "with --set: take the backups of this other application, which stays as it is")
	flags.BoolVar(&m.query.All, "all", false, "restore all volumes that have backups, also those that are in use")
	flags.StringVar(&m.at, "at", "", "a time such as 03:00 or -1h, for the newest backups until then (default: the latest)")
	flags.BoolVarP(&m.yes, "yes", "y", false, "don't ask")
	flags.BoolVar(&m.dryRun, "dry-run", false, "only show the plan")
	flags.DurationVar(&m.wait.Timeout, "timeout", defaultTimeout, "how long units may take to stop, and to start again")
	addLeaveOut(cmd, &m.query.LeaveOut)
	m.why = cli.AddMessageFlag(cmd)
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		m.client = client
		return m.run(cmd.Context(), args)
	})
	return cmd
}

func (m *applicationRestore) checkArgs(cmd *cobra.Command, args []string) (err error) {
	for _, name := range []string{"set", "from", "at"} { // an empty variable in a script must not choose other data
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			return cli.UsageError("restore: --%s is empty", name)
		}
	}
	switch given := slices.DeleteFunc([]bool{m.query.Set != "", len(args) > 0, m.query.All}, func(is bool) bool { return !is }); {
	case len(given) != 1:
		return cli.UsageError("restore: give one of --set SET, names of units and --all; the cluster store is restored with clusterd restore")
	case m.query.From != "" && m.query.Set == "":
		return cli.UsageError("restore: --from needs --set, the application that gets the data")
	}
	m.query.At, err = backupMoment("restore", m.at)
	return err
}

// backupMoment reads --at; the zero time means the latest backups.
func backupMoment(verb, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, isTime := journalcmd.Moment(text, time.Now())
	if !isTime {
		return at, cli.UsageError(`%s: --at needs a time such as 03:00, -1h or "2026-12-24 03:00"; see clusterctl volume backups`, verb)
	}
	return at, nil
}

func planRestore(ctx context.Context, p *cli.Program, client *api.Client, verb string, query volumecalls.RestoreQuery) (volumecalls.RestorePlan, error) {
	line := p.Live()
	defer line.Clear()
	line.Show("Reading the list of backups")
	plan, err := rpc.Do(ctx, client, volumecalls.PlanRestoreCall, query)
	if err != nil {
		return plan, fmt.Errorf("%s: %w", verb, err)
	}
	return plan, nil
}

func (m *applicationRestore) run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		units, err := cli.ResolveUnits(ctx, m.client, "restore", args)
		if err != nil {
			return err
		}
		for _, u := range units {
			m.query.Units = append(m.query.Units, u.Name)
		}
	}
	plan, err := planRestore(ctx, m.p, m.client, "restore", m.query)
	if err != nil {
		return err
	}
	possible, refused := m.show(plan)
	m.p.Report.Set(restorePlanResult{Applications: cli.List(plan.Applications)})
	if m.dryRun {
		reportRestores(m.p, possible)
	}
	if m.dryRun || len(possible) == 0 {
		return cmp.Or[error](refused, cli.ExitStatus(api.ExitChanges))
	}
	if !m.yes {
		if err := m.p.Confirm(ctx, "restore", "Restore these volumes, and so undo all writes since their backups?"); err != nil {
			return errors.Join(err, refused)
		}
	}
	return errors.Join(m.restore(ctx, possible), refused)
}

// show prints the plan, and returns the applications that can be restored, and why the others can't.
func (m *applicationRestore) show(plan volumecalls.RestorePlan) (possible []volumecalls.Application, refused error) {
	m.p.WarnEach(plan.Notes)
	for _, a := range plan.Applications {
		if a.Failure == "" {
			fmt.Fprint(m.p.Stdout, describeRestore(a, time.Now()))
			m.p.WarnEach(a.Notes)
			possible = append(possible, a)
			continue
		}
		if len(plan.Applications) > 1 {
			fmt.Fprintf(m.p.Stdout, "Leave out %s, which can't be restored now\n", a.Name)
		}
		refused = errors.Join(refused, cli.Failure(a.Exit, "restore %s: %s", a.Name, a.Failure))
	}
	return possible, refused
}

func describeRestore(a volumecalls.Application, now time.Time) string {
	lines := []string{"Restore " + inWords(a.Name) + ":"}
	var fates []string
	for _, b := range a.Backups {
		line := fmt.Sprintf("Volume %s: %s, %s old", b.Volume, describeBackup(b), phrase.Age(now.Sub(b.Time)))
		if b.Bytes > 0 {
			line += ", " + phrase.Size(uint64(b.Bytes))
		}
		fate := "The present state is kept as a snapshot."
		if b.LostOn != "" {
			fate = "The data on " + b.LostOn + " is given up, and the units run where they fit. If it returns, it is kept, and not served."
		}
		lines, fates = append(lines, line), append(fates, fate)
	}
	if len(a.Stops) > 0 {
		lines = append(lines, "Stop and start: "+phrase.Join(a.Stops, " "))
	}
	slices.Sort(fates)
	return strings.Join(append(lines, slices.Compact(fates)...), "\n  ") + "\n"
}

func describeBackup(b volumecalls.Backup) string {
	text := fmt.Sprintf("backup %.8s of %s", b.ID, output.LocalTime(b.Time, time.DateTime))
	if b.Of != b.Volume {
		return b.Of + "'s " + text
	}
	return text
}

// restore begins all operations before it follows any, so the cluster finishes them without the client.
func (m *applicationRestore) restore(ctx context.Context, all []volumecalls.Application) (failed error) {
	var begun []*watcher
	for _, a := range all {
		w := &watcher{p: m.p, client: m.client, verb: "restore " + a.Name, wait: &m.wait, noted: a.Notes}
		w.report = func(part volumecalls.Part) {
			printRestored(m.p, part)
			wasLost := slices.ContainsFunc(a.Backups, func(b volumecalls.Backup) bool { return b.Volume == part.Volumes[0] && b.LostOn != "" })
			if part.Kept != "" && !wasLost {
				fmt.Fprintf(m.p.Stdout, "The state before is kept; to go back: clusterctl volume restore %s --at %s --stop%s\n",
					strings.Join(part.Volumes, " "), part.Kept, leaveOutFlag(m.query.LeaveOut))
			}
		}
		how := &api.BackupRestore{Replace: m.mayReplace(a), LeaveOut: m.query.LeaveOut}
		err := w.begin(ctx, volumecalls.OperationRequest{Stop: true, Backup: how, Backups: a.Backups, Why: *m.why})
		if failed = errors.Join(failed, err); err == nil {
			begun = append(begun, w)
		}
	}
	for _, w := range begun {
		failed = errors.Join(failed, w.watch(ctx))
	}
	isDone := func(w *watcher) bool { return w.now.Launched && w.now.Failure == "" }
	isForeign := slices.ContainsFunc(all, func(a volumecalls.Application) bool { return a.Foreign })
	if slices.ContainsFunc(begun, isDone) && isForeign && !m.isForNewSite {
		m.p.Note("The backups are from another cluster, or from before clusterd restore. Unless this is a drill, continue them: clusterctl volume backup --all --take-over")
	}
	return failed
}

func leaveOutFlag(volumes []string) string {
	if len(volumes) == 0 {
		return ""
	}
	return " --leave-out " + strings.Join(volumes, ",")
}

// mayReplace is false if only a report says that the volumes are empty. Their primary then checks that itself.
func (m *applicationRestore) mayReplace(a volumecalls.Application) bool {
	return !m.isForNewSite || slices.ContainsFunc(a.Backups, func(b volumecalls.Backup) bool { return b.LostOn != "" })
}
