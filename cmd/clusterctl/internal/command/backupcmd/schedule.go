package backupcmd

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
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const takeOverQuestion = "After a take-over, clusterd restore uses this cluster's backups in place of the old cluster's, " +
	"and the schedule's --keep deletes those, too. The old cluster must be gone. Take over?"

// scheduleFlags are the flags of backup that are about a repository, and not a file.
type scheduleFlags struct {
	settings                       backupcalls.ScheduleSettings
	status, now, takeOver, noBlock bool
	verify                         bool
	newRepository, yes             bool
}

func addScheduleFlags(cmd *cobra.Command) *scheduleFlags {
	s, flags := &scheduleFlags{}, cmd.Flags()
	flags.StringVar(&s.settings.Calendar, "schedule", "", "back up to a restic repository now and at these times, such as daily; off ends that")
	flags.StringVar(&s.settings.Secret, "secret", unit.BackupSecretDefault, "with --schedule: the secret that has the repository and its password")
	flags.StringVar(&s.settings.Keep, "keep", "", "with --schedule: the backups to keep, such as 'daily=7 monthly=12' (default: all)")
	flags.BoolVar(&s.status, "status", false, "show the schedule and its last backup")
	flags.BoolVar(&s.now, "now", false, "make the scheduled backup now")
	flags.BoolVar(&s.takeOver, "take-over", false, "after clusterd restore: continue the scheduled backups of the lost cluster")
	flags.BoolVar(&s.newRepository, "new-repository", false, "with --now: create or accept a repository in place of the one that has the earlier backups")
	flags.BoolVar(&s.verify, "verify", false, "read the repositories of the cluster and its volumes now, to find damage")
	flags.BoolVar(&s.noBlock, "no-block", false, "don't wait for the result")
	flags.BoolVarP(&s.yes, "yes", "y", false, "don't ask before --take-over or --schedule off")
	return s
}

// mode returns the flag that says what to do, and the flags that go with it. Empty: a file is meant.
func (s *scheduleFlags) mode(cmd *cobra.Command) (flag string, takes []string) {
	switch {
	case s.settings.Calendar == "off":
		return "--schedule off", []string{"schedule"}
	case cmd.Flags().Changed("schedule"):
		return "--schedule", []string{"schedule", "to-key", "secret", "keep", "no-block"}
	case s.takeOver:
		return "--take-over", []string{"take-over", "no-block"}
	case s.now:
		return "--now", []string{"now", "new-repository", "no-block"}
	case s.verify:
		return "--verify", []string{"verify", "no-block"}
	case s.status:
		return "--status", []string{"status"}
	}
	return "", []string{"to-key", "passphrase-file", "check"}
}

func (s *scheduleFlags) checkArgs(cmd *cobra.Command, args []string) error {
	mode, takes := s.mode(cmd)
	for name := range strings.FieldsSeq("to-key passphrase-file check secret keep status now take-over new-repository no-block verify") {
		if cmd.Flags().Changed(name) && !slices.Contains(takes, name) {
			return cli.UsageError("backup: --%s can't be combined with %s; see clusterctl backup --help", name, cmp.Or(mode, "a file"))
		}
	}
	if mode == "" {
		return oneFile()(cmd, args)
	}
	if len(args) > 0 {
		return cli.UsageError("backup: %s takes no file, but got %q; put a value with spaces in quotes", mode, args[0])
	}
	if mode == "--schedule" && !cmd.Flags().Changed("to-key") {
		return cli.UsageError("backup: the backup has the cluster's keys, so --schedule needs a public key to encrypt it for; add --to-key KEY")
	}
	return nil
}

func (s *scheduleFlags) run(ctx context.Context, p *cli.Program, mode string, keys []string) (err error) {
	if s.settings.Keys, err = publicKeys(keys); err != nil {
		return err
	}
	if s.takeOver && !s.yes {
		if err := p.Confirm(ctx, "backup", takeOverQuestion); err != nil {
			return err
		}
	}
	if err := s.send(ctx, p); err != nil {
		return fmt.Errorf("backup %s: %w", mode, err)
	}
	return nil
}

func (s *scheduleFlags) send(ctx context.Context, p *cli.Program) error {
	client, err := p.Client()
	switch {
	case err != nil:
	case s.verify:
		return verify(ctx, p, client, !s.noBlock)
	case s.status:
		return showSchedule(ctx, p, client)
	case s.settings.Calendar == "off":
		if err = rpc.Send(ctx, client, backupcalls.EndScheduleCall, api.None{}); err == nil {
			p.Report.Changed(cli.Change{Kind: "backup-schedule", Action: "remove"})
			fmt.Fprintln(p.Stdout, "No more backups of the cluster are made; those in the repository stay")
		}
		return err
	case s.now, s.takeOver:
		err = rpc.Send(ctx, client, backupcalls.RunScheduleCall,
			backupcalls.ScheduledRun{TakeOver: s.takeOver, NewRepository: s.newRepository})
		if err == nil && s.takeOver {
			p.Note("clusterctl: note: restored volumes need their own take-over: clusterctl volume backup --all --take-over")
		}
	default:
		if err = rpc.Send(ctx, client, backupcalls.SetScheduleCall, s.settings); err == nil {
			p.Report.Changed(cli.Change{Kind: "backup-schedule", Action: "set"})
			fmt.Fprintf(p.Stdout, "Backups of the cluster scheduled: %s\n", s.settings.Calendar)
		}
	}
	if err != nil {
		return err
	}
	p.Report.Changed(cli.Change{Kind: "cluster", Action: "back-up"})
	if s.noBlock {
		return nil
	}
	return awaitBackup(ctx, p, client)
}

// TakeOver continues the scheduled backups of a lost cluster, if it had any.
func TakeOver(ctx context.Context, p *cli.Program, client *api.Client) error {
	state, err := rpc.Do(ctx, client, backupcalls.ShowScheduleCall, api.None{})
	if err != nil || state.Settings == nil {
		return err
	}
	err = rpc.Send(ctx, client, backupcalls.RunScheduleCall, backupcalls.ScheduledRun{TakeOver: true})
	if err == nil {
		err = awaitBackup(ctx, p, client)
	}
	if err != nil {
		return fmt.Errorf("continue the cluster's backups: %w", err)
	}
	return nil
}

func awaitBackup(ctx context.Context, p *cli.Program, client *api.Client) error {
	p.Note("Waiting for the backup; it goes on without this command")
	for shown := ""; ; {
		state, err := rpc.Do(ctx, client, backupcalls.ShowScheduleCall, api.None{})
		switch {
		case err != nil:
			return err
		case state.Settings == nil:
			return errors.New("the schedule was ended meanwhile")
		case state.Pending:
			if state.Progress != "" && state.Progress != shown {
				shown = state.Progress
				p.Note("Backing up %s", strings.Map(phrase.Printable, shown))
			}
		case state.Problem.Kind != "":
			return problemError(state.Problem)
		default:
			p.Report.Set(scheduleResult{Schedule: state})
			_, err := fmt.Fprintf(p.Stdout, "Cluster backed up as %s\n", describeBackup(state.Last))
			return err
		}
		if !backoff.Sleep(ctx, 250*time.Millisecond) {
			return ctx.Err()
		}
	}
}

func problemError(p backupcalls.ScheduleProblem) error {
	return fmt.Errorf("it %s; %s", p.What, p.Next)
}

func describeBackup(b backupcalls.ClusterBackup) string {
	if b.ID == "" {
		return "none"
	}
	return fmt.Sprintf("%.8s at %s; pushed images: %d", b.ID, output.LocalTime(b.Time, time.DateTime), b.Images)
}

func showSchedule(ctx context.Context, p *cli.Program, client *api.Client) error {
	state, err := rpc.Do(ctx, client, backupcalls.ShowScheduleCall, api.None{})
	if err != nil {
		return err
	}
	s := state.Settings
	if s == nil {
		return api.NotFound("the cluster has no schedule of backups; set one: clusterctl backup --schedule daily --to-key KEY")
	}
	p.Answer(scheduleResult{Schedule: state})
	fmt.Fprintf(p.Stdout, "Schedule: %s\nSecret:   %s\nKeep:     %s\n", s.Calendar, s.Secret, cmp.Or(s.Keep, "all"))
	for _, key := range s.Keys {
		fmt.Fprintf(p.Stdout, "Key:      %s\n", key)
	}
	fmt.Fprintf(p.Stdout, "Last:     %s\n", describeBackup(state.Last))
	if !state.Due.IsZero() {
		fmt.Fprintf(p.Stdout, "Due:      %s\n", output.LocalTime(state.Due, time.DateTime))
	}
	if state.Problem.Kind != "" {
		return problemError(state.Problem)
	}
	return nil
}
