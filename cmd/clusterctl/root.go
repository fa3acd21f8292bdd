package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
func newRoot(p *program) *cobra.Command {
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
	root.SetFlagErrorFunc(p.flagError)
	shortenUsage(root)
	p.connection.addFlags(root.PersistentFlags())
	root.PersistentFlags().BoolVar(&p.quiet, "quiet", false, "print results and errors only, no notes")
	root.PersistentFlags().BoolVar(&p.debug, "debug", false, "print each request to the cluster, and how long it took")
	root.AddGroup(&cobra.Group{ID: "units", Title: "Units:"}, &cobra.Group{ID: "look", Title: "Look:"}, &cobra.Group{ID: "cluster", Title: "Cluster:"})
	if group, often := p.frequent(); often != nil {
		addGroup(root, group, often)
	} else {
		p.addAll(root)
	}
	root.SetHelpCommand(newHelp())
	for _, c := range root.Commands() {
		if c.GroupID == "look" {
			asAlways(c, "no-pager", "")
			asAlways(c, "plain", "")
		}
	}
	asGroup(root)
	takeReasons(root)
	takeRevisions(root)
	p.completeNames(root)
	root.AddCommand(newDialStdio(p), newDialPort(p))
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
func (p *program) frequent() (group string, cmd *cobra.Command) {
	if len(p.args) == 0 {
		return "", nil
	}
	switch p.args[0] {
	case "start":
		return "units", newStart(p)
	case "stop":
		return "units", newStop(p)
	case "restart":
		return "units", newRestart(p)
	case "list-units":
		return "look", newListUnits(p)
	case "status":
		return "look", newStatus(p)
	case "is-active":
		return "look", newIsActive(p)
	}
	return "", nil
}

func (p *program) addAll(root *cobra.Command) {
	addGroup(root, "units", newExec(p), newCp(p), newPortForward(p), newApply(p), newSubmit(p), newLoad(p), newStart(p), newRun(p), newStop(p), newRestart(p), newTryRestart(p), newReload(p), newReloadOrRestart(p), newKill(p), newFreeze(p), newThaw(p), newResetFailed(p), newUnload(p), newDestroy(p), newScale(p), newMove(p), newRebalance(p), newEdit(p), newAdopt(p), newImport(p), newRollback(p), newAutoUpdate(p))
	addGroup(root, "look", newListUnits(p), newListUnitFiles(p), newListMachines(p), newListTimers(p), newNames(p), newCat(p), newHistory(p), newDiff(p), newStatus(p), newTop(p), newWait(p), newShow(p), newListDependencies(p), newIsActive(p), newIsFailed(p), newIsEnabled(p), newIsSystemRunning(p), newExplain(p), newSimulate(p), newPlan(p), newJournal(p), newEvents(p), newVerify(p), newConvert(p), newErrors(p))
	addGroup(root, "cluster", newMachine(p), newShell(p), newDoctor(p), newSecret(p), newVolume(p), newSnapshot(p), newBackup(p), newToken(p), newOperator(p), newLab(p))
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

// asAlways accepts a systemctl flag that asks for what clusterctl always does anyway.
func asAlways(cmd *cobra.Command, name, short string) {
	if cmd.Flags().Lookup(name) == nil {
		cmd.Flags().BoolP(name, short, false, "as it always is")
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// asGroup makes a command that only holds others print its help, or say that
// it has no such command.
func asGroup(cmd *cobra.Command) *cobra.Command {
	cmd.SuggestionsMinimumDistance = 2
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args)
	}
	return cmd
}

// flagError gives errors of flags their exit code and names a similar flag.
func (p *program) flagError(cmd *cobra.Command, err error) error {
	if words := wordsBehind(cmd, p.args); cmd.HasSubCommands() && len(words) > 0 {
		if known, _, _ := cmd.Find(words[:1]); known == cmd {
			return unknownCommand(cmd, words) // the flag may belong to that command
		}
	}
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	fix := "see " + cmd.CommandPath() + " --help"
	switch {
	case errors.As(err, &invalid):
		err = fmt.Errorf("--%s %s: not a value for it", invalid.GetFlag().Name, invalid.GetValue())
		switch invalid.GetFlag().Value.Type() {
		case "int":
			fix = "give a number"
		case "duration":
			fix = "give a time with its unit, such as 30s or 5m"
		case "string": // refused by a flag of our own, which says what to write
			fix = errors.Unwrap(invalid).Error()
		}
	case errors.As(err, &unknown) && strings.Trim(unknown.GetSpecifiedShortnames(), "0123456789") == "" && unknown.GetSpecifiedShortnames() != "":
		err = fmt.Errorf("-%s is negative", unknown.GetSpecifiedShortnames())
		fix = "give a number from 0 on"
		if cmd.Flags().Lookup("signal") != nil {
			err, fix = fmt.Errorf("-%s is not a flag", unknown.GetSpecifiedShortnames()), "write a signal as --signal "+unknown.GetSpecifiedShortnames()
		}
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "":
		if similar := similarFlags(cmd, unknown.GetSpecifiedName()); len(similar) > 0 {
			fix = "did you mean --" + strings.Join(similar, " or --") + "?"
		}
	}
	return usageError("%s%v; %s", within(cmd), err, fix)
}

// within puts a command's name before its error; every error already starts
// with the program's own name.
func within(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	if path == "" {
		return ""
	}
	return path + ": "
}

// similarFlags compares names of flags as cobra compares those of commands.
func similarFlags(cmd *cobra.Command, name string) []string {
	names := &cobra.Command{SuggestionsMinimumDistance: 2}
	add := func(f *pflag.Flag) {
		if !f.Hidden {
			names.AddCommand(&cobra.Command{Use: f.Name, Run: func(*cobra.Command, []string) {}})
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return names.SuggestionsFor(name)
}

func newVersion(p *program) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the name and version of this program",
		Example: "  clusterctl version",
		Args:    withArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintf(p.stdout, "clusterctl %s\n", release.Version())
			return err
		},
	}
}
