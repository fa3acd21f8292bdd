package upgradecmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/backupcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/keptbackup"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
)

const verb = "machine upgrade"

// options are the command's flags.
type options struct {
	all, yes, dryRun, ignoreProblems bool
	packages, ssh, keys              []string
	backupDir                        string
	timeout                          time.Duration
}

// New builds the command machine upgrade.
func New(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade MACHINE... | --all",
		Short: "Upgrade clusterd over ssh, one machine at a time",
		Long: `Install the package from this client's archive on machines, with your own ssh. Units keep running.

The command checks the cluster and all chosen machines, shows its plan, and asks. It saves a backup
on this computer, and then upgrades one machine at a time, control machines first. It stops at the
first that isn't well afterwards. To go on after that or an interruption, run it again.
See clusterctl help upgrade.` + cli.MachineLong,
		Example: `  clusterctl machine upgrade --all
  clusterctl machine upgrade m3 --package ./packages --ssh m3=admin@c.example.org`,
	}
	var o options
	flags := cmd.Flags()
	flags.BoolVar(&o.all, "all", false, "upgrade all machines")
	flags.BoolVarP(&o.yes, "yes", "y", false, "don't ask")
	flags.BoolVar(&o.dryRun, "dry-run", false, "check the machines and show the plan, but change nothing")
	flags.BoolVar(&o.ignoreProblems, "ignore-problems", false, "begin although the cluster has problems; new ones still stop the upgrade")
	flags.StringArrayVar(&o.packages, "package", nil, "a package of clusterd, or a directory of packages (default: those of the client's archive)")
	flags.StringArrayVar(&o.ssh, "ssh", nil, "how to log in: MACHINE=USER@HOST:PORT, or USER@ for each machine's address")
	flags.StringArrayVar(&o.keys, "to-key", nil, "a public key to encrypt the backup for, or a file of keys (default: a new key beside it)")
	flags.StringVar(&o.backupDir, "backup-dir", "", "where to save the backup (default ~/.local/state/clusterctl/backups)")
	flags.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long a machine may take to be well again")
	cmd.Args = func(_ *cobra.Command, args []string) error {
		switch {
		case o.all == (len(args) > 0):
			return cli.UsageError("%s: either name machines, or write --all", verb)
		case o.timeout <= 0:
			return cli.UsageError("%s: --timeout=%v: give a positive time, such as 5m", verb, o.timeout)
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return o.execute(cmd.Context(), p, args) }
	return cmd
}

func (o options) execute(ctx context.Context, p *cli.Program, args []string) error {
	packages, err := sshhost.FindPackages(o.packages)
	if err != nil {
		return cli.UsageError("%s: %v", verb, err)
	}
	if len(packages) == 0 {
		return cli.UsageError("%s: this clusterctl has no packages beside it; run the one of the new archive, or name a package with --package", verb)
	}
	o.backupDir = cmp.Or(o.backupDir, keptbackup.DefaultDir(p.Getenv))
	if o.backupDir == "" {
		return cli.UsageError("%s: HOME is not set; name a directory for the backup with --backup-dir", verb)
	}
	recipients, err := backupcmd.Recipients(ctx, p, o.keys)
	if err != nil {
		return err
	}
	client, err := p.Client()
	if err != nil {
		return err
	}
	all, chosen, err := choose(ctx, client, args)
	if err != nil {
		return err
	}
	if err := CheckReleases(all); err != nil {
		return unchanged(err)
	}
	c, err := newConnections(ctx, p, all, o.ssh)
	if err != nil {
		return err
	}
	defer c.close()
	plan, err := newPlan(c.open(ctx, chosen), packages)
	if err != nil {
		return unchanged(cmp.Or(ctx.Err(), fmt.Errorf("fix this, or name only other machines:\n%w", err)))
	}
	if err := tryIngressPaths(ctx, client, all, plan); err != nil {
		return unchanged(cmp.Or(ctx.Err(), err))
	}
	u := upgrade{Program: p, options: o,
		health: func(ctx context.Context) (health, error) { return readHealth(ctx, client) },
		backUp: func(ctx context.Context) error { return backupcmd.SaveBelow(ctx, p, o.backupDir, recipients) },
	}
	if err := u.run(ctx, plan); err != nil || o.dryRun {
		return err
	}
	if err := c.record(ctx, client); err != nil {
		p.Warn(fmt.Sprintf("record the logins: %v; the next upgrade needs --ssh again", err))
	}
	return nil
}

// choose returns all machines, and those that args mean: all, if there are no args.
func choose(ctx context.Context, client *api.Client, args []string) (all, chosen []api.Machine, _ error) {
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", verb, err)
	}
	if len(args) == 0 {
		return list.Machines, list.Machines, nil
	}
	chosen, err = cli.ChooseMachines(list.Machines, verb, args)
	for _, arg := range args {
		err = cmp.Or(err, cli.CheckIDPrefix(verb, arg, chosen...))
	}
	return list.Machines, chosen, err
}
