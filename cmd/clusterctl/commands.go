package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/accesscmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/backupcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/composecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/contextcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/grantcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/imagecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/ingresscmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/inspect"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/labcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/networkcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/notifycmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/secretcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/volumecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/webcmd"
	"github.com/clusterd/clusterd/cmd/manual"
	"github.com/clusterd/clusterd/registry/api"
)

// command is a row of the table of top-level commands.
type command struct {
	name   string
	group  string // the section of the help; empty: none
	build  func(*cli.Program) *cobra.Command
	traits cli.Traits
}

func commands() []command {
	return []command{
		{"exec", "units", remote.NewExec, cli.Relays},
		{"cp", "units", remote.NewCp, cli.PrintsData},
		{"port-forward", "units", remote.NewPortForward, 0},
		{"apply", "units", unitcmd.NewApply, 0},
		{"compose", "units", composecmd.NewCompose, 0},
		{"submit", "units", unitcmd.NewSubmit, cli.TakesRevision},
		{"load", "units", unitcmd.NewLoad, cli.TakesRevision},
		{"start", "units", unitcmd.NewStart, cli.TakesRevision},
		{"run", "units", unitcmd.NewRun, cli.PrintsData},
		{"stop", "units", unitcmd.NewStop, cli.TakesRevision},
		{"restart", "units", unitcmd.NewRestart, cli.TakesRevision},
		{"try-restart", "units", unitcmd.NewTryRestart, cli.TakesRevision},
		{"reload", "units", remote.NewReload, 0},
		{"reload-or-restart", "units", unitcmd.NewReloadOrRestart, 0},
		{"kill", "units", remote.NewKill, 0},
		{"freeze", "units", remote.NewFreeze, 0},
		{"thaw", "units", remote.NewThaw, 0},
		{"reset-failed", "units", remote.NewResetFailed, 0},
		{"unload", "units", unitcmd.NewUnload, cli.TakesRevision},
		{"destroy", "units", unitcmd.NewDestroy, cli.TakesRevision},
		{"scale", "units", unitcmd.NewScale, cli.TakesRevision},
		{"move", "units", unitcmd.NewMove, cli.TakesReason},
		{"rebalance", "units", unitcmd.NewRebalance, 0},
		{"edit", "units", unitcmd.NewEdit, cli.CleansUp},
		{"adopt", "units", unitcmd.NewAdopt, 0},
		{"import", "units", unitcmd.NewImport, cli.PrintsData},
		{"rollback", "units", volumecmd.NewRollback, cli.TakesRevision},
		{"restore", "units", volumecmd.NewRestore, 0},
		{"auto-update", "units", unitcmd.NewAutoUpdate, 0},

		{"list-units", "look", inspect.NewListUnits, 0},
		{"list-unit-files", "look", inspect.NewListUnitFiles, 0},
		{"list-sets", "look", appcmd.NewListSets, 0},
		{"list-machines", "look", machinecmd.NewListMachines, 0},
		{"list-timers", "look", inspect.NewListTimers, 0},
		{"names", "look", inspect.NewNames, 0},
		{"cat", "look", inspect.NewCat, cli.PrintsData},
		{"history", "look", unitcmd.NewHistory, 0},
		{"diff", "look", unitcmd.NewDiff, 0},
		{"status", "look", inspect.NewStatus, 0},
		{"top", "look", inspect.NewTop, 0},
		{"web", "look", func(p *cli.Program) *cobra.Command { return webcmd.NewWeb(p, runWith) }, 0},
		{"wait", "look", inspect.NewWait, 0},
		{"show", "look", remote.NewShow, 0},
		{"list-dependencies", "look", remote.NewListDependencies, 0},
		{"is-active", "look", inspect.NewIsActive, 0},
		{"is-failed", "look", inspect.NewIsFailed, 0},
		{"is-enabled", "look", inspect.NewIsEnabled, 0},
		{"is-system-running", "look", inspect.NewIsSystemRunning, 0},
		{"explain", "look", unitcmd.NewExplain, 0},
		{"simulate", "look", unitcmd.NewSimulate, 0},
		{"journal", "look", journalcmd.NewJournal, cli.PrintsData},
		{"events", "look", journalcmd.NewEvents, 0},
		{"verify", "look", unitcmd.NewVerify, 0},
		{"convert", "look", unitcmd.NewConvert, cli.PrintsData},
		{"errors", "look", newErrors, 0},

		{"context", "cluster", contextcmd.NewContext, 0},
		{"machine", "cluster", machinecmd.NewMachine, 0},
		{"shell", "cluster", remote.NewShell, cli.Relays},
		{"doctor", "cluster", machinecmd.NewDoctor, 0},
		{"secret", "cluster", secretcmd.NewSecret, 0},
		{"volume", "cluster", volumecmd.NewVolume, 0},
		{"image", "cluster", imagecmd.NewImage, 0},
		{"network", "cluster", networkcmd.NewNetwork, 0},
		{"routes", "cluster", ingresscmd.NewRoutes, 0},
		{"ingress", "cluster", ingresscmd.NewIngress, 0},
		{"notify", "cluster", notifycmd.NewNotify, 0},
		{"snapshot", "cluster", backupcmd.NewSnapshot, cli.PrintsData | cli.CleansUp},
		{"backup", "cluster", backupcmd.NewBackup, cli.PrintsData | cli.CleansUp},
		{"token", "cluster", accesscmd.NewToken, 0},
		{"operator", "cluster", accesscmd.NewOperator, 0},
		{"grant", "cluster", grantcmd.NewGrant, cli.TakesReason},
		{"lab", "cluster", labcmd.NewLab, cli.Relays | cli.CleansUp},

		{"version", "", newVersion, 0},
		{api.StdioCommand, "", remote.NewDialStdio, cli.PrintsData},
		{remote.DialPort, "", remote.NewDialPort, cli.PrintsData},
	}
}

// addCommands adds the command that was typed, which takes a tenth off clusterctl's start.
// It adds all of them for help and completion, and for a command with subcommands, since
// a mistyped one is looked for in the whole tree.
func addCommands(p *cli.Program, root *cobra.Command) {
	all := commands()
	if i := slices.IndexFunc(all, func(c command) bool { return len(p.Args) > 0 && c.name == p.Args[0] }); i >= 0 {
		if !all[i].addTo(p, root).HasSubCommands() {
			return
		}
		all = slices.Delete(all, i, i+1)
	}
	for _, c := range all {
		c.addTo(p, root)
	}
	root.AddCommand(manual.Command())
}

func (c command) addTo(p *cli.Program, root *cobra.Command) *cobra.Command {
	cmd := c.build(p)
	if cmd.GroupID = c.group; c.group == "look" {
		cli.AcceptIgnoredFlag(cmd, "no-pager", "")
		cli.AcceptIgnoredFlag(cmd, "plain", "")
	}
	root.AddCommand(cli.With(c.traits, cmd))
	addScriptFlags(cmd)
	return cmd
}
