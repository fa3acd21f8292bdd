package remote

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// NewExec builds the command exec.
func NewExec(p *cli.Program) *cobra.Command {
	var e api.Exec
	cmd := &cobra.Command{
		Use:   "exec UNIT COMMAND...",
		Short: "Run a command in a unit: in its container, or in its program's environment",
		Long: `Run a command in a unit, on the machine where the unit runs. The exit code is the
command's.

In a unit with a container it works as docker exec, and fails while that container is not
running. In other units the command runs with the settings of the unit's program: user,
environment, working directory, limits, network and files.`,
		Example: `  clusterctl exec web cat /etc/hosts
  clusterctl exec -it web sh
  clusterctl exec -i db psql <dump.sql`,
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false) // everything after UNIT belongs to the command
	flags.BoolVarP(&e.Stdin, "interactive", "i", false, "pass standard input to the command")
	flags.BoolVarP(&e.TTY, "tty", "t", false, "allocate a terminal; use with -i for a shell")
	flags.StringArrayVarP(&e.Env, "env", "e", nil, "set a variable: NAME=value")
	flags.StringVarP(&e.User, "user", "u", "", "run as USER[:GROUP], by name or number in the unit (default: the unit's own)")
	flags.StringVarP(&e.WorkDir, "workdir", "w", "", "run in this directory (default: the unit's own)")
	machine := flags.String("machine", "", "which machine, if the unit is on several: its id, an id prefix, or its host name")
	cmd.Args = cli.ArgsOr(cobra.MinimumNArgs(2), "exec: write a unit and a command; usage: clusterctl exec [-it] UNIT COMMAND...")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if e.Argv = args[1:]; e.Argv[0] == "--" && len(e.Argv) > 1 {
			e.Argv = e.Argv[1:] // as in kubectl
		}
		for i, entry := range e.Env {
			if !strings.Contains(entry, "=") {
				e.Env[i] += "=" + p.Getenv(entry)
			}
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		at, err := oneTarget(cmd, client, args[0], *machine)
		if err != nil {
			return err
		}
		return session(cmd.Context(), p, fmt.Sprintf("exec %s", at), e, func(ctx context.Context, e api.Exec) (*api.Session, error) {
			return client.Exec(ctx, at.Name, at.Machine, e)
		})
	}
	return cmd
}

// oneTarget is the one unit on one machine that an argument means. A template's name stands
// for its instance if there is one only.
func oneTarget(cmd *cobra.Command, client *api.Client, arg, machine string) (Target, error) {
	pattern := arg
	if name, err := cli.ParseName(arg); err == nil && !cli.IsGlob(arg) {
		instances := name.Prefix() + "@*." + name.Type()
		if _, err := client.Unit(cmd.Context(), name); api.ExitCode(err) == api.ExitUnknown && name == unit.Name(name.Prefix()+"."+name.Type()) {
			if list, err := client.Units(cmd.Context(), instances); err == nil && len(list.Units) > 0 {
				pattern = instances
			}
		}
	}
	all, err := FindTargets(cmd, client, []string{pattern}, machine)
	switch {
	case err != nil:
		return Target{}, err
	case len(all) == 0:
		return Target{}, cli.Failure(api.ExitInactive, "%s %s: it runs on no machine; see clusterctl status '%[2]s'", cmd.Name(), arg)
	case len(all) == 1:
		return all[0], nil
	}
	var choice []string
	for _, t := range all {
		if t.Name == all[0].Name && t.Name == all[len(all)-1].Name {
			choice = append(choice, "--machine "+t.hostname)
		} else {
			choice = append(choice, string(t.Name))
		}
	}
	fix := strings.Join(choice, ", ")
	if u, _ := client.Unit(cmd.Context(), all[0].Name); cli.ServiceOf(u) != "" && cmd.Name() == "exec" { // only for a hint
		fix += fmt.Sprintf("; or take the first: clusterctl compose -p %s exec %s", u.Set, cli.ServiceOf(u))
	}
	return Target{}, cli.UsageError("%s %s: that matches %d; choose one: %s", cmd.Name(), arg, len(all), fix)
}

// NewShell builds the command shell.
func NewShell(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "shell MACHINE [COMMAND...]",
		SuggestFor: []string{"login"},
		Short:      "Open a root shell on a machine, or run a command there",
		Long: `Open a root shell on a machine, or run a command there; the exit code is the command's. It
goes through the cluster, so the machine needs no ssh.`,
		Example: "  clusterctl shell m2\n  clusterctl shell m2 -- df -h /var",
		Args:    cli.MachineArgs,
	}
	cmd.Flags().SetInterspersed(false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e := api.Exec{Argv: args[1:], Stdin: true, TTY: output.IsTerminal(os.Stdin) && output.IsTerminal(p.Stdout)}
		if len(e.Argv) > 0 && e.Argv[0] == "--" {
			e.Argv = e.Argv[1:]
		}
		if name := p.Getenv("TERM"); e.TTY && name != "" {
			e.Env = append(e.Env, "TERM="+name)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		m, err := cli.FindMachineToChange(cmd.Context(), client, "shell", args[0])
		if err != nil {
			return err
		}
		return session(cmd.Context(), p, "shell "+output.MachineName(m), e, func(ctx context.Context, e api.Exec) (*api.Session, error) {
			return client.ExecOn(ctx, m.ID, e)
		})
	}
	return cmd
}

// session runs a program elsewhere with this process's input and output, and exits as it does.
func session(ctx context.Context, p *cli.Program, what string, e api.Exec, begin func(context.Context, api.Exec) (*api.Session, error)) error {
	var in io.Reader
	if e.Stdin {
		in = os.Stdin
	}
	if e.TTY && e.Stdin && !output.IsTerminal(os.Stdin) {
		return cli.UsageError("%s: standard input is not a terminal; leave -t out: -i alone passes it on", what)
	}
	if e.TTY {
		e.Size = ownSize()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := begin(ctx, e)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	defer s.Close()
	if e.TTY {
		defer followSize(s)()
	}
	if e.TTY && e.Stdin {
		saved, err := term.MakeRaw(int(os.Stdin.Fd()))
		if err != nil {
			return fmt.Errorf("%s: set up the terminal: %w", what, err)
		}
		defer term.Restore(int(os.Stdin.Fd()), saved)
	}
	exit, err := s.Play(in, p.Stdout, p.Stderr)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case api.ExitCode(err) == api.ExitNoAnswer && strings.HasSuffix(err.Error(), context.Canceled.Error()): // only the text is sent
		return api.NoAnswer("%s: the cluster ended the session, as it does when clusterd stops or restarts", what)
	case err != nil:
		return fmt.Errorf("%s: %w", what, err)
	}
	return cli.Exit(exit)
}

// ownSize is that of the terminal this program is on.
func ownSize() (size api.TTYSize) {
	for _, f := range []*os.File{os.Stdin, os.Stdout, os.Stderr} {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil {
			return api.TTYSize{Rows: uint16(rows), Columns: uint16(columns)}
		}
	}
	return size
}

// followSize makes the program's terminal the same size as this one after each change,
// until stop is called.
func followSize(s *api.Session) (stop func()) {
	changed := make(chan os.Signal, 1)
	signal.Notify(changed, syscall.SIGWINCH)
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-changed:
				_ = s.SendJSON(api.FrameSize, ownSize()) // else the program has ended
			case <-done:
				return
			}
		}
	}()
	return func() { signal.Stop(changed); close(done) }
}

// Capture runs a program elsewhere to its end, for another command's use, and returns what it
// said on standard error.
func Capture(ctx context.Context, s *api.Session, in io.Reader, out io.Writer) (exit int, said string, err error) {
	defer s.Close()
	var errs strings.Builder
	exit, err = s.Play(in, out, &errs)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return exit, strings.TrimSpace(errs.String()), err
}
