package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Target is a unit on one machine.
type Target struct {
	unit.Name
	Machine  registry.MachineID
	hostname string
	active   string
}

func (t Target) String() string { return fmt.Sprintf("%s on %s", t.Name, t.hostname) }

// FindTargets finds the units of arguments wherever they are, or on one machine.
func FindTargets(cmd *cobra.Command, client *api.Client, args []string, machine string) ([]Target, error) {
	units, err := cli.ResolveUnits(cmd.Context(), client, cmd.Name(), args)
	if err != nil {
		return nil, err
	}
	only, err := cli.MachineFlag(cmd, client, machine)
	if err != nil {
		return nil, err
	}
	var all []Target
	for _, u := range units {
		before := len(all)
		for _, s := range u.States {
			there := s.Reported || s.MachineIs == api.StateSilent // a silent machine is asked anyway
			if there && (only == "" || s.Machine == only) {
				all = append(all, Target{u.Name, s.Machine, output.MachineOf(&s), s.Active})
			}
		}
		if len(all) == before && !cli.IsGlob(strings.Join(args, "")) {
			where := "on no machine"
			if only != "" {
				where = "not on machine " + machine
			}
			return nil, cli.Failure(api.ExitInactive, "%s %s: it is %s; see clusterctl status %[2]s", cmd.Name(), u.Name, where)
		}
	}
	return all, nil
}

func addMachine(cmd *cobra.Command) *string {
	return cmd.Flags().String("machine", "", "only on this machine: its id, an id prefix, or its host name")
}

// newOrder completes a command that runs systemctl for units on their machines.
func newOrder(p *cli.Program, cmd *cobra.Command, done string, o *api.Order) *cobra.Command {
	machine := addMachine(cmd)
	var g cli.Prompt
	if cmd.Name() == "kill" {
		g = p.AddPrompt(cmd)
	}
	cmd.Args = cli.UnitArgs
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		all, err := FindTargets(cmd, client, args, *machine)
		if err == nil && g.Yes != nil {
			err = g.Check(cmd.Context(), "kill", "unit", slices.ContainsFunc(args, cli.IsGlob), output.Map(all, Target.String))
		}
		if err != nil {
			return err
		}
		return SendOrder(cmd.Context(), p, client, all, *o, done)
	})
	return cmd
}

// SendOrder sends an order to all targets, and reports the result for each. A machine that
// doesn't answer does not stop the others from getting it.
func SendOrder(ctx context.Context, p *cli.Program, client *api.Client, all []Target, o api.Order, done string) error {
	worst := 0
	var errs []error
	for _, t := range all {
		if o.Verb == "reset-failed" && t.active == "inactive" {
			continue // systemd may have forgotten it, and then refuses
		}
		var said bytes.Buffer
		exit, err := client.Order(ctx, t.Name, t.Machine, o, &said)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", o.Verb, t, err))
			continue
		}
		text := strings.TrimSpace(said.String())
		if o.Verb == "reload" && strings.Contains(text, "is not applicable") {
			text = fmt.Sprintf("it has no ExecReload=; clusterctl restart %s starts it again", t.Name)
		}
		if exit == 0 {
			p.Report.Changed(cli.Change{Kind: "unit", Name: string(t.Name), Action: o.Verb, Machine: t.hostname})
			fmt.Fprintf(p.Stdout, "Unit %s %s\n", t, done)
		} else {
			p.Note("clusterctl: %s %s: %s", o.Verb, t, text)
			worst = api.ExitFailed
		}
	}
	return cmp.Or(errors.Join(errs...), cli.Exit(worst))
}

// linuxSignals are the machines' signals, in the order of their numbers. macOS has others.
const linuxSignals = `HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT
	CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`

// NewKill builds the command kill.
func NewKill(p *cli.Program) *cobra.Command {
	o := api.Order{Verb: "kill"}
	cmd := &cobra.Command{
		Use:   "kill UNIT...",
		Short: "Send a signal to the processes of units",
		Long: `Send a signal to the processes of units, where they run. If the signal ends a unit, its
Restart= decides whether it starts again. To stop a unit, use clusterctl stop.`,
		Example: "  clusterctl kill -s HUP web\n  clusterctl kill -s USR1 --kill-whom main 'web@*'",
	}
	cmd.Flags().StringVarP(&o.Signal, "signal", "s", "TERM", "which signal, by its name or number")
	cmd.Flags().StringVar(&o.Whom, "kill-whom", "all", "which processes: main, control or all")
	cmd.Flags().StringVar(&o.Whom, "kill-who", "all", "")
	_ = cmd.Flags().MarkHidden("kill-who") // the name in older versions of systemctl
	newOrder(p, cmd, "was sent the signal", &o)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		number, err := strconv.Atoi(o.Signal)
		if err != nil {
			number = 1 + slices.Index(strings.Fields(linuxSignals), strings.TrimPrefix(strings.ToUpper(o.Signal), "SIG"))
		}
		if number <= 0 || number > 64 {
			return cli.UsageError("kill: --signal %s: no such signal; write a name such as HUP, or a number", o.Signal)
		}
		if !slices.Contains([]string{"all", "main", "control"}, o.Whom) {
			return cli.UsageError("kill: --kill-whom %s: write main, control or all", o.Whom)
		}
		return cli.UnitArgs(cmd, args)
	}
	return cmd
}

// NewReload builds the command reload.
func NewReload(p *cli.Program) *cobra.Command {
	return newOrder(p, &cobra.Command{
		Use:   "reload UNIT...",
		Short: "Run the ExecReload= of units, so that they read their configuration again",
		Long: `Run the ExecReload= of units, so that they read their configuration again without a
restart. To give a unit a new unit file, use apply or start --replace.`,
		Example: "  clusterctl reload web",
	}, "reloaded", &api.Order{Verb: "reload"})
}

// NewResetFailed builds the command reset-failed.
func NewResetFailed(p *cli.Program) *cobra.Command {
	return newOrder(p, &cobra.Command{
		Use:     "reset-failed UNIT...",
		Short:   "Reset the failed state and the restart counter of units",
		Long:    "Reset the failed state and the restart counter of units. This starts no unit: use clusterctl start for that.",
		Example: "  clusterctl reset-failed web\n  clusterctl reset-failed '*'",
	}, "reset", &api.Order{Verb: "reset-failed"})
}

// NewFreeze builds the command freeze.
func NewFreeze(p *cli.Program) *cobra.Command {
	return newOrder(p, &cobra.Command{
		Use:        "freeze UNIT...",
		SuggestFor: []string{"pause"},
		Short:      "Freeze all processes of units until thaw",
		Example:    "  clusterctl freeze web",
	}, "frozen", &api.Order{Verb: "freeze"})
}

// NewThaw builds the command thaw.
func NewThaw(p *cli.Program) *cobra.Command {
	return newOrder(p, &cobra.Command{
		Use:        "thaw UNIT...",
		SuggestFor: []string{"unpause"},
		Short:      "Let frozen units continue",
		Example:    "  clusterctl thaw web",
	}, "thawed", &api.Order{Verb: "thaw"})
}

// NewShow prints properties as systemctl show does, in a form that scripts can read.
func NewShow(p *cli.Program) *cobra.Command {
	o := api.Order{Verb: "show"}
	var value bool
	cmd := &cobra.Command{
		Use:   "show UNIT...",
		Short: "Print systemd's properties of units",
		Long: `Print systemd's properties of units on their machines, one per line. An empty line
separates units, and the machines of one unit.`,
		Example: "  clusterctl show -p MainPID web\n  clusterctl show -p NRestarts --value web",
	}
	cmd.Flags().StringSliceVarP(&o.Properties, "property", "p", nil, "only these properties, such as MainPID,NRestarts")
	cmd.Flags().BoolVar(&value, "value", false, "print the values without their names")
	return newQuery(p, cmd, &o, func(line string) string {
		if _, after, ok := strings.Cut(line, "="); ok && value {
			return after
		}
		return line
	})
}

// NewListDependencies builds the command list-dependencies.
func NewListDependencies(p *cli.Program) *cobra.Command {
	return newQuery(p, &cobra.Command{
		Use:     "list-dependencies UNIT...",
		Short:   "Show the dependencies of units on their machines",
		Example: "  clusterctl list-dependencies web",
	}, &api.Order{Verb: "list-dependencies"}, func(line string) string { return line })
}

// newQuery completes a command that prints what systemctl says of units where they are.
func newQuery(p *cli.Program, cmd *cobra.Command, o *api.Order, form func(line string) string) *cobra.Command {
	machine := addMachine(cmd)
	cmd.Args = cli.UnitArgs
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		all, err := FindTargets(cmd, client, args, *machine)
		if err != nil {
			return err
		}
		return printAnswers(cmd.Context(), p, client, all, *o, form)
	})
	return cmd
}

// printAnswers prints what systemctl says of each target, with form applied to each line.
func printAnswers(ctx context.Context, p *cli.Program, client *api.Client, all []Target, o api.Order, form func(string) string) (err error) {
	result := &queryResult{Units: []queryAnswer{}}
	p.Answer(result)
	var texts map[Target]string
	if o.Verb == "show" {
		texts = showTogether(ctx, client, all, o)
	}
	for i, t := range all {
		text, known := texts[t]
		if !known {
			if text, err = inspectAt(ctx, client, t, o); err != nil {
				return fmt.Errorf("%s %s: %w", o.Verb, t, err)
			}
		}
		result.Units = append(result.Units, answerOf(t, o.Verb, text))
		var out strings.Builder
		if i > 0 {
			out.WriteString("\n")
		}
		for line := range strings.Lines(text) {
			out.WriteString(form(line))
		}
		if _, err := io.WriteString(p.Stdout, out.String()); err != nil {
			return err
		}
	}
	return nil
}

// inspectAt returns what systemctl says of one unit.
func inspectAt(ctx context.Context, client *api.Client, t Target, o api.Order) (string, error) {
	var said strings.Builder
	exit, err := client.Order(ctx, t.Name, t.Machine, o, &said)
	if err == nil && exit != 0 {
		err = cli.Failure(api.ExitFailed, "%s", strings.TrimSpace(said.String()))
	}
	return said.String(), err
}

// showTogether gets the properties of many units with one run of systemctl for each batch of a
// machine's units. Units for which that fails are missing from the result: the caller asks for
// them one by one, which gives each its own error.
func showTogether(ctx context.Context, client *api.Client, all []Target, o api.Order) map[Target]string {
	byMachine := map[registry.MachineID][]Target{}
	for _, t := range all {
		byMachine[t.Machine] = append(byMachine[t.Machine], t)
	}
	var batches [][]Target
	for _, on := range byMachine {
		if len(on) > 1 {
			batches = slices.AppendSeq(batches, slices.Chunk(on, api.OrderUnitsMax))
		}
	}
	answers := make([][]string, len(batches))
	var asking errgroup.Group
	asking.SetLimit(client.CallsAtOnce())
	for i, batch := range batches {
		asking.Go(func() error {
			answers[i] = showBatch(ctx, client, batch, o)
			return nil
		})
	}
	_ = asking.Wait() // none returns an error
	shown := map[Target]string{}
	for i, texts := range answers {
		for j, text := range texts {
			shown[batches[i][j]] = text
		}
	}
	return shown
}

// showBatch returns the properties of each of one machine's units, or nil.
func showBatch(ctx context.Context, client *api.Client, batch []Target, o api.Order) []string {
	for _, t := range batch[1:] {
		o.Also = append(o.Also, t.Name)
	}
	text, err := inspectAt(ctx, client, batch[0], o)
	texts := splitAtEmptyLines(text)
	if err != nil || len(texts) != len(batch) {
		return nil
	}
	return texts
}

// splitAtEmptyLines returns what is before, between and after the empty lines of a text.
func splitAtEmptyLines(text string) (parts []string) {
	start, at := 0, 0
	for line := range strings.Lines(text) {
		if line == "\n" {
			parts, start = append(parts, text[start:at]), at+1
		}
		at += len(line)
	}
	return append(parts, text[start:])
}
