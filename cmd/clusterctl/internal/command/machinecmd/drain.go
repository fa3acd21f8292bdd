package machinecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newMachineDrain(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain MACHINE...",
		Short: "Move all units off machines, and keep new units away",
		Long: `Move all units off machines, keep new units away, and wait until they run elsewhere.
A unit starts on its new machine once it has stopped on the old one, unless it starts first.

The last instance of a template that serves stays until another one does; MinAvailable=
keeps more. A unit that no other machine can take stays until one can; the reason is
printed. Global units stay. The members of a Quorum= leave one at a time, and stay apart.
A running job finishes first. After the deadline it is stopped, and runs again elsewhere.

When only such units are left, the command ends, unless it has a deadline. The drain itself
stays in force until clusterctl machine restore.` + cli.MachineLong,
		Example: "  clusterctl machine drain m2 --deadline 10m\n  clusterctl machine drain rack=7 --no-block",
		Args:    cli.MachineArgs,
	}
	deadline := cmd.Flags().Duration("deadline", 0, "how long to wait for running jobs and for units that can't leave, such as 10m; 0: until only such units are left")
	noBlock := cmd.Flags().Bool("no-block", false, "don't wait until the units have left")
	dry := addDryRun(cmd)
	guard := p.AddPrompt(cmd)
	run := orPreview(p, dry, drained, withMachines(p, func(cmd *cobra.Command, client *api.Client, args []string, machines []api.Machine) error {
		if err := guard.Machines(cmd.Context(), "drain", args, machines); err != nil {
			return err
		}
		noteDrawbacks(cmd.Context(), p, client, drained(machines))
		noteTiedInstances(cmd.Context(), p, client, machines)
		whatif.NoteDrainedPrimaries(cmd.Context(), p, client, machines)
		whatif.NotePauses(cmd.Context(), p, client, machines...)
		before, err := unitsToMove(cmd.Context(), client, machines)
		if err != nil {
			return err
		}
		if err := beginDrain(cmd.Context(), client, machines, *deadline); err != nil {
			return err
		}
		reportMachines(p, "drain", machines...)
		if *noBlock {
			for _, m := range machines {
				fmt.Fprintf(p.Stdout, "Triggered machine %s drain\n", m.Called())
			}
			return nil
		}
		return runDrain(cmd.Context(), p, client, machines, before, *deadline)
	}))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *deadline < 0 {
			return cli.UsageError("machine drain: --deadline %v is negative; give a time such as 10m", *deadline)
		}
		return run(cmd, args)
	}
	return cmd
}

// noteTiedInstances warns of the instances, and the members of stores, that can't leave one at a time.
func noteTiedInstances(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine) {
	// The drain reports a cluster that doesn't answer.
	report, _ := rpc.Do(ctx, client, machinecalls.SurvivalCall, machinecalls.SurvivalRequest{Lose: idsOf(machines)})
	for _, q := range report.Quorums {
		p.Warn(q.Warning)
	}
	for _, s := range report.Shared {
		if s.Tied {
			p.Note("clusterctl: warning: the instances of %s need the same volume or unit, so they can leave %s only together", s.Template, s.Hostname)
		}
	}
}

// unitsToMove lists the units that a drain is going to move. Once it has begun, a unit may be
// off its machine before the next list, and long before it runs on the new one.
func unitsToMove(ctx context.Context, client *api.Client, machines []api.Machine) (map[unit.Name]bool, error) {
	names := map[unit.Name]bool{}
	for _, m := range machines {
		list, err := client.MachineUnits(ctx, m.ID)
		if err != nil {
			return nil, fmt.Errorf("machine drain %s: %w", m.Called(), err)
		}
		for _, u := range list.Units {
			if !deploy.DrainIgnores(u, m.ID) && !deploy.StaysInDrain(u) {
				names[u.Name] = true
			}
		}
	}
	return names, nil
}

// beginDrain closes all machines before it drains the first, so that no unit goes
// from one to the next.
func beginDrain(ctx context.Context, client *api.Client, machines []api.Machine, deadline time.Duration) error {
	drain := api.SettingsChange{Drain: new(true), Deadline: deadline}
	if len(machines) == 1 {
		return setMachines(ctx, client, "drain", machines, drain)
	}
	return setMachines(ctx, client, "drain", machines, api.SettingsChange{Cordon: new(true)}, drain)
}

func newMachineRestore(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore MACHINE...", Short: "End a drain: place units on machines again",
		Long: `End a drain, and a cordon with it: machines get units again. Those that left stay where they are.

If a machine's settings are damaged, they are rewritten from the readable part.` + cli.MachineLong,
		Example: "  clusterctl machine restore m2", Args: cli.MachineArgs,
	}
	cmd.RunE = withMachines(p, func(cmd *cobra.Command, client *api.Client, _ []string, machines []api.Machine) error {
		if err := endDrain(cmd.Context(), client, machines); err != nil {
			return err
		}
		reportMachines(p, "restore", machines...)
		for _, m := range machines {
			fmt.Fprintf(p.Stdout, "Machine %s restored\n", m.Called())
			if m.Damaged {
				p.Note("clusterctl: note: the settings of %s could not be read in full, and were rewritten from the readable part; to see its metadata: clusterctl machine show %s", m.Called(), m.Called())
			}
		}
		return nil
	})
	return cmd
}

// endDrain ends all drains before it opens the first machine, so that what could
// not leave the others doesn't go there now.
func endDrain(ctx context.Context, client *api.Client, machines []api.Machine) error {
	if len(machines) == 1 {
		return setMachines(ctx, client, "restore", machines, api.SettingsChange{Cordon: new(false), Drain: new(false)})
	}
	return setMachines(ctx, client, "restore", machines, api.SettingsChange{Cordon: new(true), Drain: new(false)}, api.SettingsChange{Cordon: new(false)})
}

// setMachines makes each change on all machines before the next change.
func setMachines(ctx context.Context, client *api.Client, verb string, machines []api.Machine, changes ...api.SettingsChange) error {
	for _, change := range changes {
		for _, m := range machines {
			if err := client.SetMachine(ctx, m.ID, change); err != nil {
				return fmt.Errorf("machine %s %s: %w", verb, m.Called(), err)
			}
		}
	}
	return nil
}

// stuckAfter is how long nothing has to change before a drain gives up waiting for
// units that no machine takes.
const stuckAfter = 3 * time.Second

// runDrain waits until the machines have no units any more.
func runDrain(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine, before map[unit.Name]bool, deadline time.Duration) error {
	d := &drain{p: p, from: map[registry.MachineID]api.Machine{}, live: p.Live(), before: before, moved: map[unit.Name]bool{}}
	d.notices = await.NewNotices(p)
	defer d.report()
	for _, m := range machines {
		d.from[m.ID] = m
		d.names = append(d.names, m.Called())
		switch m.State {
		case api.StateAway:
			p.Note("clusterctl: note: clusterd is stopped on %s: its units start elsewhere now, and keep running there, too, until clusterd is back", m.Called())
		case api.StateSilent:
			p.Note("clusterctl: note: %s is %s, and can't stop its units: they leave once it is back; if it is really off: clusterctl machine confirm-dead %s", m.Called(), m.State, m.Called())
		}
	}
	limited := ctx
	if deadline > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}
	for {
		names, err := d.left(limited, client)
		if err == nil && len(names) == 0 {
			if err = errors.Join(d.awaitVolumes(limited, client), d.awaitImages(limited, client)); err == nil {
				return d.done(machines)
			}
		} else if err == nil {
			err = d.follow(limited, client, names, deadline > 0)
		}
		d.live.Clear()
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return d.failure(api.ExitCanceled, "interrupted; the drain stays in force, and units keep leaving", "")
		case limited.Err() != nil:
			return d.failure(api.ExitTimeout, fmt.Sprintf("not done after %v", deadline), "the drain stays in force, and units keep leaving")
		case errors.Is(err, errEnded):
			return cli.Failure(api.ExitFailed, "%s: the drain was ended too early; %d moved, %d left", d.verb(), len(d.moved), len(d.open))
		case errors.Is(err, errStuck):
			return d.failure(api.ExitUnplaced, "the remaining units can't leave", "the drain stays in force: they leave as soon as they can")
		default:
			return fmt.Errorf("%s: wait for the result: %w\nthe drain stays in force; to end it: %s", d.verb(), err, d.undo())
		}
	}
}

// drain is one drain as clusterctl sees it.
type drain struct {
	p     *cli.Program
	from  map[registry.MachineID]api.Machine
	names []string // of these machines
	live  *output.Live

	notices *await.Notices

	before map[unit.Name]bool // see unitsToMove; nil after the first call of left
	open   map[unit.Name]deploy.Leaving
	moved  map[unit.Name]bool
	failed []string // units that don't run on their new machine
	stay   []string // global units, and those that aren't the cluster's
}

func (d *drain) verb() string { return "machine drain " + strings.Join(d.names, " ") }

func (d *drain) undo() string { return "clusterctl machine restore " + strings.Join(d.names, " ") }

// left returns the units that are still to leave, and at first also those that have just left.
func (d *drain) left(ctx context.Context, client *api.Client) ([]unit.Name, error) {
	d.open, d.stay = map[unit.Name]deploy.Leaving{}, nil
	for id := range d.from {
		list, err := client.MachineUnits(ctx, id)
		if api.ExitCode(err) == api.ExitUnknown {
			d.drop(id, "removed")
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, u := range list.Units {
			if !deploy.Lingers(u.On(id)) {
				delete(d.before, u.Name) // it is still there, so this list decides
			}
			if deploy.DrainIgnores(u, id) {
				continue
			}
			if deploy.StaysInDrain(u) {
				if !slices.Contains(d.stay, string(u.Name)) {
					d.stay = append(d.stay, string(u.Name))
				}
				continue
			}
			d.open[u.Name] = deploy.Leaving{Waiting: "the engine to decide"}
		}
	}
	if len(d.from) == 0 {
		return nil, errEnded
	}
	for name := range d.before {
		d.open[name] = deploy.Leaving{Waiting: "its new machine"}
	}
	d.before = nil
	slices.Sort(d.stay)
	return slices.Sorted(maps.Keys(d.open)), nil
}

var (
	errStuck = errors.New("no machine can take the remaining units")
	errEnded = errors.New("the drain was ended")
)

// drop says that a machine's units are no longer waited for.
func (d *drain) drop(id registry.MachineID, how string) {
	d.live.Clear()
	d.p.Note("clusterctl: note: somebody has %s %s meanwhile", how, d.from[id].Called())
	delete(d.from, id)
}

// restored drops the machines that are no longer drained, and says whether there were any.
// Without a certain answer there are none.
func (d *drain) restored(ctx context.Context, client *api.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, await.NoticeAfter)
	defer cancel()
	now, err := client.MachinesUncounted(ctx)
	if err != nil || now.Stale > 0 {
		return false
	}
	before := len(d.from)
	for _, m := range now.Machines {
		if _, ours := d.from[m.ID]; ours && !m.Drain {
			d.drop(m.ID, "restored")
		}
	}
	return len(d.from) < before
}

// follow watches units until all have left. With patient set it waits for those,
// too, that no machine takes.
func (d *drain) follow(ctx context.Context, client *api.Client, names []unit.Name, patient bool) error {
	updates, stop := await.Follow(ctx, client, names)
	defer stop()
	tick := time.NewTicker(await.NoticeAfter)
	defer tick.Stop()
	changed := time.Now()
	for len(d.open) > 0 {
		select {
		case u, ok := <-updates:
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case !ok:
				return cli.Failure(api.ExitNoAnswer, "the connection is gone")
			case u.Err != nil:
				return u.Err
			}
			changed = time.Now()
			d.observe(u.Unit)
		case now := <-tick.C:
			if now.Sub(changed) >= stuckAfter {
				if d.restored(ctx, client) {
					return nil // to check what is left on the other machines
				}
				if !patient && d.stuck() {
					return errStuck
				}
			}
			if !d.live.Terminal() {
				d.notices.Print(now, d.awaited()...)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		d.live.Show(d.progress())
	}
	return nil
}

// observe judges a unit again.
func (d *drain) observe(u api.Unit) {
	if _, open := d.open[u.Name]; !open {
		return
	}
	l := deploy.EvaluateLeaving(u, func(m registry.MachineID) bool { _, from := d.from[m]; return from })
	if !l.Left {
		d.open[u.Name] = l
		return
	}
	delete(d.open, u.Name)
	if d.moved[u.Name] {
		return
	}
	d.moved[u.Name] = true
	d.p.Report.Changed(cli.Change{Kind: "unit", Name: string(u.Name), Action: "move", Machine: l.Place})
	text := fmt.Sprintf("Unit %s moved to %s", u.Name, l.To)
	if l.To == "" {
		text = fmt.Sprintf("Unit %s is on no machine any more", u.Name)
	}
	if l.Failed != "" {
		d.failed = append(d.failed, l.Failed)
	}
	if !d.live.Terminal() || !output.IsTerminal(d.p.Stdout) {
		fmt.Fprintln(d.p.Stdout, text)
	}
}

func (d *drain) stuck() bool {
	for _, l := range d.open {
		if l.Blocked == "" || !l.Firm {
			return false
		}
	}
	return true
}

// awaited says what is waited for, the units that can move first.
func (d *drain) awaited() []await.Awaited {
	return output.Map(d.ordered(), func(name unit.Name) await.Awaited {
		return await.Awaited{Subject: string(name), State: cmp.Or(d.open[name].Blocked, d.open[name].Waiting)}
	})
}

// ordered are the open units, those that can't leave last.
func (d *drain) ordered() []unit.Name {
	var moving, blocked []unit.Name
	for _, name := range slices.Sorted(maps.Keys(d.open)) {
		if d.open[name].Blocked == "" {
			moving = append(moving, name)
		} else {
			blocked = append(blocked, name)
		}
	}
	return append(moving, blocked...)
}

// progress is the line on a terminal.
func (d *drain) progress() string {
	blocked := 0
	for _, l := range d.open {
		if l.Blocked != "" {
			blocked++
		}
	}
	text := fmt.Sprintf("draining %s: %d of %s moved", strings.Join(d.names, " "), len(d.moved), output.Plural(len(d.moved)+len(d.open), "unit", "units"))
	if blocked > 0 {
		text += fmt.Sprintf(", %d waiting", blocked)
	}
	if len(d.open) > 0 {
		text += "; " + output.Described(d.awaited(), phrase.NamesMax, await.Awaited.String)
	}
	return text
}

func (d *drain) done(machines []api.Machine) error {
	d.live.Clear()
	for _, m := range machines {
		if _, still := d.from[m.ID]; still {
			fmt.Fprintf(d.p.Stdout, "Machine %s drained\n", m.Called())
		}
	}
	d.p.Note("%s moved; to place units there again: %s", output.Plural(len(d.moved), "unit", "units"), d.undo())
	d.noteStay()
	if len(d.failed) > 0 {
		return cli.Failure(api.ExitFailed, "%s: %s not in the target state after the move:\n  %s",
			d.verb(), output.Plural(len(d.failed), "unit is", "units are"), strings.Join(d.failed, "\n  "))
	}
	return nil
}

func (d *drain) noteStay() {
	if len(d.stay) > 0 {
		d.p.Note("clusterctl: note: global units, and units that the cluster doesn't manage, stay: %s", phrase.SomeOf(d.stay))
	}
}

// failure says what is left, unit by unit, and how to end the drain.
func (d *drain) failure(exit int, what, then string) error {
	d.noteStay()
	lines := []string{fmt.Sprintf("%s: %s; %d moved, %d left:", d.verb(), what, len(d.moved), len(d.open))}
	for _, name := range d.ordered() {
		l := d.open[name]
		if l.Blocked != "" {
			lines = append(lines, fmt.Sprintf("  %s can't leave: %s", name, l.Blocked))
		} else {
			lines = append(lines, fmt.Sprintf("  %s is still moving: waiting for %s", name, l.Waiting))
		}
	}
	lines = append(lines, output.Map(d.failed, func(text string) string { return "  " + text })...)
	if then != "" {
		lines = append(lines, then)
	}
	return cli.Failure(exit, "%s\nto end the drain: %s", strings.Join(lines, "\n"), d.undo())
}
