package machinecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd/newsite"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/enroll"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
)

// addition is one machine add command.
type addition struct {
	*cli.Program
	request             enroll.Request
	packages, addresses []string
	yes, dryRun         bool
	restore             *newsite.Flags
}

func newMachineAdd(p *cli.Program) *cobra.Command {
	a := &addition{Program: p}
	cmd := &cobra.Command{
		Use:   "add [USER@]HOST[:PORT]...",
		Short: "Install clusterd over ssh, and create or join a cluster",
		Long: `Install clusterd over ssh, as root or with sudo, and add the machines to the cluster. If this
client has none, or --context has a new name, they become a new cluster; if they are one already,
the client is connected to it. With --restore, they become a lost cluster again, with its data.

All machines are checked first, and the changes are shown. After an interruption, run the command
again. See clusterctl help membership.`,
		Example:           "  clusterctl machine add root@m1 root@m2 root@m3\n  clusterctl machine add --restore backup.env --key backup.key root@m4",
		Args:              cli.ArgsAtLeast(1, "no machine given"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.run(cmd.Context(), args) },
	}
	flags := cmd.Flags()
	flags.BoolVarP(&a.yes, "yes", "y", false, "don't ask for confirmation")
	flags.BoolVar(&a.dryRun, "dry-run", false, "only check the machines, and show the changes")
	flags.StringArrayVar(&a.packages, "package", nil, "a .deb or .rpm file, or a directory of them (default: those of the client's archive)")
	flags.StringArrayVar(&a.addresses, "address", nil, "where machines call each other: a link, a network, or HOST=IP for one machine")
	flags.IntVar(&a.request.Members, "members", 0, "number of control machines of a new cluster: 1, 3 or 5 (default 3)")
	flags.BoolVar(&a.request.Worker, "worker", false, "add machines that never become control machines")
	flags.BoolVar(&a.request.KeepFirewall, "keep-firewall", false, "open no ports in ufw or firewalld")
	a.restore = newsite.AddFlags(flags)
	return cmd
}

func (a *addition) run(ctx context.Context, args []string) error {
	targets, err := a.parse(args)
	if err == nil {
		err = a.readRestore(ctx)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), cli.UsageError("machine add: %v", err))
	}
	cluster := &addedCluster{p: a.Program}
	unanswered := cluster.describe(ctx, &a.request)
	if unanswered != nil && !cluster.mayReconnect(unanswered) {
		return fmt.Errorf("machine add: %w", unanswered)
	}
	a.request.Operator = cluster.describeCertificate(ctx)
	if err := cluster.checkWritable(); err != nil {
		return err
	}
	dialer := sshhost.Dialer{Stderr: os.Stderr, Password: sshhost.AskPassword(a.Stderr)}
	for _, t := range targets {
		a.Note("%s: log in", t)
		shell, err := dialer.Dial(ctx, t)
		if err != nil {
			return fmt.Errorf("machine add %s: %w; nothing is changed", t, err)
		}
		defer shell.Close()
		a.request.Machines = append(a.request.Machines, &enroll.Machine{Target: t, Shell: shell, Login: shell.Login, Dialed: t.Resolve(ctx)})
	}
	progress := &addProgress{p: a.Program, live: a.Live(), machines: a.request.Machines, steps: map[*enroll.Machine]string{}}
	if err := enroll.Inspect(ctx, a.request, progress); err != nil {
		return fmt.Errorf("%w\nmachine add: nothing is changed", err)
	}
	if unanswered != nil && !enroll.CanReconnect(cluster.id, a.request.Machines) {
		return fmt.Errorf("machine add: %w", unanswered)
	}
	plan, err := enroll.NewPlan(a.request)
	if err != nil {
		return cli.Failure(api.ExitRefused, "%v\nmachine add: nothing is changed", err)
	}
	if err := plan.TryPaths(ctx, cluster, progress); err != nil {
		return fmt.Errorf("%w\nmachine add: nothing is changed", err)
	}
	if err := a.agree(ctx, plan); err != nil {
		return err
	}
	reportAdditions(a.Program, plan)
	if a.dryRun {
		return nil
	}
	return a.apply(ctx, plan, cluster, progress)
}

func (a *addition) apply(ctx context.Context, plan *enroll.Plan, cluster *addedCluster, progress *addProgress) error {
	err := plan.Apply(ctx, cluster, progress)
	if err == nil && plan.Restore != nil {
		err = a.finishRestore(ctx, plan, cluster.client)
	}
	switch {
	case ctx.Err() != nil:
		return cli.Failure(api.ExitCanceled, "machine add: interrupted; run the command again to finish")
	case errors.Is(err, enroll.ErrNotRestored):
		return err
	case errors.Is(err, enroll.ErrOtherCluster):
		return cli.Failure(api.ExitRefused, "%v\nmachine add: nothing is restored", err)
	case err != nil:
		return fmt.Errorf("%w\nmachine add: not finished; run the command again to continue", err)
	}
	if err := plan.TryContainers(ctx, cluster, progress); err != nil {
		return fmt.Errorf("%w\nmachine add: the machines are members, but not all can run containers; see clusterctl doctor", err)
	}
	err = a.report(ctx)
	if plan.Restore != nil {
		return cmp.Or(newsite.Site{Program: a.Program, API: cluster.client}.Judge(ctx), err)
	}
	return err
}

// parse checks all that needs no machine.
func (a *addition) parse(args []string) (targets []sshhost.Target, err error) {
	if a.IsSaved() {
		return nil, errors.New("a saved cluster can't be changed; leave out --snapshot")
	}
	if !slices.Contains([]int{0, 1, 3, 5}, a.request.Members) {
		return nil, fmt.Errorf("--members %d: give 1, 3 or 5", a.request.Members)
	}
	for _, arg := range args {
		t, err := sshhost.ParseTarget(arg)
		if err != nil {
			return nil, err
		}
		targets = append(targets, t)
	}
	if a.request.Addresses, err = enroll.ParseAddresses(a.addresses, targets); err != nil {
		return nil, err
	}
	a.request.Packages, err = sshhost.FindPackages(a.packages)
	return targets, err
}

// agree shows the plan, and asks if it changes a machine.
func (a *addition) agree(ctx context.Context, plan *enroll.Plan) error {
	a.Report.Set(additionResult{Machines: plan.Summaries()})
	fmt.Fprint(a.Stdout, plan)
	a.WarnEach(plan.Warnings)
	if plan.Creates() && a.restore.KeyFile() != "" {
		a.Warn("the new cluster is empty, and --key is not used; to restore a lost one, add --restore FILE")
	}
	switch {
	case a.yes, a.dryRun, !plan.ChangesMachines():
		return nil
	case plan.Creates():
		return a.Confirm(ctx, "machine add", "Create a new cluster?")
	}
	return a.Confirm(ctx, "machine add", "Make these changes?")
}

// report runs doctor on the machines.
func (a *addition) report(ctx context.Context) error {
	var ids []string
	for _, m := range a.request.Machines {
		ids = append(ids, string(m.MachineID))
		fmt.Fprintf(a.Stdout, "Machine %s is in the cluster\n", m.Hostname)
	}
	a.Note("running clusterctl doctor")
	doctor := NewDoctor(a.Program)
	doctor.SetContext(ctx)
	return doctor.RunE(doctor, ids)
}

// addProgress shows one line for each busy machine on a terminal, and one for each step elsewhere.
type addProgress struct {
	p        *cli.Program
	machines []*enroll.Machine

	mu    sync.Mutex
	live  *output.Live
	steps map[*enroll.Machine]string
}

func (g *addProgress) Step(m *enroll.Machine, text string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if text != "" && !g.live.Terminal() {
		g.p.Note("%s: %s", m.Target, text)
	}
	g.steps[m] = text
	var lines []string
	for _, m := range g.machines {
		if g.steps[m] != "" {
			lines = append(lines, fmt.Sprintf("%s: %s", m.Target, g.steps[m]))
		}
	}
	g.live.Show(lines...)
}

func (g *addProgress) Warn(text string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.live.Clear()
	g.p.Warn(strings.ReplaceAll(text, "\n", "; "))
}
