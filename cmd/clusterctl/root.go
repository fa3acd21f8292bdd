package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/accesscmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/backupcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/inspect"
	"github.com/clusterd/clusterd/cmd/clusterctl/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/labcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/machinecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/secretcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/volumecmd"
	"github.com/clusterd/clusterd/cmd/manual"
	"github.com/clusterd/clusterd/cmd/release"
)

const rootLong = `clusterctl hands systemd units to a cluster of machines and shows what became of them.

Exit codes: 0 done, 1 failed, 2 wrong flag, argument or unit file, 3 unit not active,
4 no such unit or machine, 5 refused, 6 not placeable, 7 registry did not answer,
8 there would be changes, 9 the version before is back, 124 waited too long, 130 interrupted.

What to do step by step: clusterctl help first-cluster. Other topics: clusterctl help help.
To have a shell complete commands, and names of units and machines: source <(clusterctl completion bash)
In bash that needs the package bash-completion.`

// newRoot builds the command tree.
func newRoot(p *cli.Program) *cobra.Command {
	root := &cobra.Command{
		Use:   "clusterctl",
		Short: "Run systemd units on a cluster of machines",
		Long:  rootLong,
		Example: `  clusterctl start ./busybox.service    submit, place and start a unit
  clusterctl list-units                 where units are and how they do
  clusterctl journal -f busybox         what it prints`,
		Version:       release.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("clusterctl {{.Version}}\n")
	root.SetFlagErrorFunc(p.FlagError)
	shortenUsage(root)
	p.Connection.AddFlags(root.PersistentFlags())
	root.PersistentFlags().BoolVar(&p.Quiet, "quiet", false, "print results and errors only, no notes")
	root.PersistentFlags().BoolVar(&p.Debug, "debug", false, "print each request to the cluster, and how long it took")
	root.AddGroup(&cobra.Group{ID: "units", Title: "Units:"}, &cobra.Group{ID: "look", Title: "Look:"}, &cobra.Group{ID: "cluster", Title: "Cluster:"})
	if group, often := frequent(p); often != nil {
		addGroup(root, group, often)
	} else {
		addAll(p, root)
	}
	root.SetHelpCommand(newHelp())
	for _, c := range root.Commands() {
		if c.GroupID == "look" {
			cli.AcceptIgnoredFlag(c, "no-pager", "")
			cli.AcceptIgnoredFlag(c, "plain", "")
		}
	}
	cli.AsGroup(root)
	accesscmd.TakeReasons(root)
	takeRevisions(root)
	completeNames(p, root)
	root.AddCommand(remote.NewDialStdio(p), remote.NewDialPort(p))
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Long += "\nIn bash, completion needs the package bash-completion."
			c.Example = "  source <(clusterctl completion bash)"
		}
	}
	return root
}

// frequent returns the command that was typed, and its group, if it is one that people wait
// for or scripts repeat; else nil. It is built without the hundred others, which takes a
// tenth off the time that clusterctl needs to start.
func frequent(p *cli.Program) (group string, cmd *cobra.Command) {
	if len(p.Args) == 0 {
		return "", nil
	}
	switch p.Args[0] {
	case "start":
		return "units", unitcmd.NewStart(p)
	case "stop":
		return "units", unitcmd.NewStop(p)
	case "restart":
		return "units", unitcmd.NewRestart(p)
	case "list-units":
		return "look", inspect.NewListUnits(p)
	case "status":
		return "look", inspect.NewStatus(p)
	case "is-active":
		return "look", inspect.NewIsActive(p)
	}
	return "", nil
}

func addAll(p *cli.Program, root *cobra.Command) {
	addGroup(root, "units", remote.NewExec(p), remote.NewCp(p), remote.NewPortForward(p), unitcmd.NewApply(p), unitcmd.NewSubmit(p), unitcmd.NewLoad(p), unitcmd.NewStart(p), unitcmd.NewRun(p), unitcmd.NewStop(p), unitcmd.NewRestart(p), unitcmd.NewTryRestart(p), remote.NewReload(p), unitcmd.NewReloadOrRestart(p), remote.NewKill(p), remote.NewFreeze(p), remote.NewThaw(p), remote.NewResetFailed(p), unitcmd.NewUnload(p), unitcmd.NewDestroy(p), unitcmd.NewScale(p), unitcmd.NewMove(p), unitcmd.NewRebalance(p), unitcmd.NewEdit(p), unitcmd.NewAdopt(p), unitcmd.NewImport(p), unitcmd.NewRollback(p), unitcmd.NewAutoUpdate(p))
	addGroup(root, "look", inspect.NewListUnits(p), inspect.NewListUnitFiles(p), machinecmd.NewListMachines(p), inspect.NewListTimers(p), inspect.NewNames(p), inspect.NewCat(p), unitcmd.NewHistory(p), unitcmd.NewDiff(p), inspect.NewStatus(p), inspect.NewTop(p), inspect.NewWait(p), remote.NewShow(p), remote.NewListDependencies(p), inspect.NewIsActive(p), inspect.NewIsFailed(p), inspect.NewIsEnabled(p), inspect.NewIsSystemRunning(p), unitcmd.NewExplain(p), unitcmd.NewSimulate(p), unitcmd.NewPlan(p), journalcmd.NewJournal(p), journalcmd.NewEvents(p), unitcmd.NewVerify(p), unitcmd.NewConvert(p), newErrors(p))
	addGroup(root, "cluster", machinecmd.NewMachine(p), remote.NewShell(p), machinecmd.NewDoctor(p), secretcmd.NewSecret(p), volumecmd.NewVolume(p), backupcmd.NewSnapshot(p), backupcmd.NewBackup(p), accesscmd.NewToken(p), accesscmd.NewOperator(p), labcmd.NewLab(p))
	root.AddCommand(newVersion(p), manual.Command())
}

// shortenUsage leaves the flags that say where the cluster is out of the
// commands' help, where they would be longer than the rest.
func shortenUsage(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd == root {
			return usage(cmd)
		}
		hide := func(hidden bool) {
			root.PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = hidden })
		}
		hide(true)
		defer hide(false)
		err := usage(cmd)
		if group := cmd.GroupID; group == "units" || group == "look" {
			fmt.Fprintln(cmd.OutOrStderr(), "\nHow to reach a cluster that is elsewhere (--endpoint and others): clusterctl --help")
		}
		return err
	})
}

func addGroup(root *cobra.Command, id string, commands ...*cobra.Command) {
	for _, c := range commands {
		if c != nil {
			c.GroupID = id
			root.AddCommand(c)
		}
	}
}

func newVersion(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the name and version of this program",
		Example: "  clusterctl version",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintf(p.Stdout, "clusterctl %s\n", release.Version())
			return err
		},
	}
}
