package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

func main() { os.Exit(Run(os.Args[1:], os.Stdout, os.Stderr)) }

// Run executes one command line and returns the exit code.
func Run(args []string, stdout, stderr io.Writer) int {
	return cli.ExitCode(execute(&cli.Program{Args: args, Stdout: stdout, Stderr: stderr, Getenv: os.Getenv}))
}

// execute executes a program's command line, prints its error, and returns that error.
func execute(p *cli.Program) error {
	stdout := p.Stdout
	stderr := p.Stderr
	results, messages := escape.To(stdout), escape.To(stderr)
	ctx, stop := cli.Interruptible(messages)
	defer stop()
	defer results.Flush()
	defer messages.Flush()
	p.Stdout = results
	p.Stderr = messages
	defer p.Close()
	root := newRoot(p)
	root.SetArgs(p.Args)
	root.SetOut(stdout)
	root.SetErr(messages)
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		bypassEscapers(p, cmd)
		if cli.HasReport(cmd) && cli.WantsJSON(cmd) {
			p.BeginReport()
		}
		cmd.SetContext(api.WithPatience(cmd.Context(), endOfTimeout(cmd)))
		p.BeginConsent(cmd)
		if cli.Has(cmd, cli.CleansUp) {
			cli.AllowCleanup(ctx)
		}
	}
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		err = p.LateFailure
	}
	if _, unknown := errors.AsType[*pflag.NotExistError](err); unknown && root.TraverseChildren { // cobra skips FlagError for a flag before the verb
		err = cli.UsageError("compose: %v; see clusterctl compose --help", err)
	}
	_, isBare := errors.AsType[cli.ExitStatus](err)
	_, isProblem := errors.AsType[*api.Problem](err)
	isInterrupted := err != nil && !isBare && !isProblem && ctx.Err() != nil
	if isInterrupted {
		err = cli.Failure(api.ExitCanceled, "interrupted")
	}
	err = p.EndReport(cmd, err)
	switch {
	case err == nil, isBare:
	case isInterrupted:
		fmt.Fprintln(messages, "clusterctl: interrupted")
	default:
		who := "clusterctl"
		if p.Debug || output.IsTerminal(stderr) { // scripts get the ID from -o json
			who += " (" + string(api.IDOf(err)) + ")"
		}
		for line := range strings.SplitSeq(p.Project.AddToHints(err.Error()), "\n") {
			fmt.Fprintf(messages, "%s: %s\n", who, line)
		}
	}
	return err
}

// endOfTimeout returns when the --timeout that the user has given ends; zero without one.
func endOfTimeout(cmd *cobra.Command) time.Time {
	timeout, err := cmd.Flags().GetDuration("timeout")
	if err != nil || !cmd.Flags().Changed("timeout") {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

// runWith executes a command line for the web page.
func runWith(ctx context.Context, client *api.Client, args []string, out io.Writer) error {
	p := cli.NewWithClient(client, args, out)
	root := newRoot(p)
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(out)
	if err := root.ExecuteContext(ctx); err != nil {
		return err
	}
	return p.LateFailure
}

// bypassEscapers takes the escapers away where a command's output has to arrive byte for byte.
func bypassEscapers(p *cli.Program, cmd *cobra.Command) {
	format := cmd.Flags().Lookup("output")
	forPrograms := format != nil && format.Changed && !slices.Contains([]string{"table", "wide", "text"}, format.Value.String())
	switch {
	case cli.Has(cmd, cli.Relays):
		p.Stdout, p.Stderr = escape.Bypass(p.Stdout), escape.Bypass(p.Stderr)
	case !output.IsTerminal(p.Stdout) && (forPrograms || cli.Has(cmd, cli.PrintsData)):
		p.Stdout = escape.Bypass(p.Stdout)
	}
}
