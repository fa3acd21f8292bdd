package machinecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// rebootSelection are the machines that reboot is for.
type rebootSelection struct{ all, needed, cancel bool }

func newMachineReboot(p *cli.Program) *cobra.Command {
	var w rebootSelection
	cmd := &cobra.Command{
		Use:   "reboot MACHINE... | --all | --needed",
		Short: "Reboot machines one at a time, moving their units away first",
		Long: `Reboot machines one after the other. A machine's units leave it first, as in a drain. The
next machine follows when this one is back and its units are healthy.

First the command shows what would happen, and asks. Units that no other machine can take,
such as those with data, stop while their machine reboots. If a machine doesn't come back,
the others are not rebooted.

The cluster continues even if clusterctl ends; --cancel stops it.` + cli.MachineLong,
		Example: "  clusterctl machine reboot m2 m3\n  clusterctl machine reboot --all --dry-run",
	}
	cmd.Flags().BoolVar(&w.all, "all", false, "reboot all machines")
	cmd.Flags().BoolVar(&w.needed, "needed", false, "reboot machines that need it, for example after an update of the kernel")
	cmd.Flags().BoolVar(&w.cancel, "cancel", false, "cancel the reboots that have not begun")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	noBlock := cmd.Flags().Bool("no-block", false, "don't wait until the machines are back")
	dry := cmd.Flags().Bool("dry-run", false, "show what would happen, and change nothing")
	cmd.Args = func(cmd *cobra.Command, args []string) error { return w.check(cmd, args) }
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if w.cancel && *dry {
			return planCancel(cmd.Context(), p, client)
		} else if w.cancel {
			return cancelReboots(cmd.Context(), p, client)
		}
		machines, err := toReboot(cmd.Context(), p, client, w, args)
		if err != nil || len(machines) == 0 {
			return err
		}
		request := api.RebootRequest{Machines: idsOf(machines)}
		if err := client.DryRunReboot(cmd.Context(), request); err != nil {
			return fmt.Errorf("machine %w", err)
		}
		if err := planReboots(cmd.Context(), p, client, machines); err != nil {
			return err
		}
		if *dry {
			reportMachines(p, "reboot", machines...)
			return nil
		}
		if !*yes {
			if err := p.Confirm(cmd.Context(), "machine reboot", "Do that?"); err != nil {
				return err
			}
		}
		if err := client.Reboot(cmd.Context(), request); err != nil {
			return fmt.Errorf("machine %w", err)
		}
		reportMachines(p, "reboot", machines...)
		if *noBlock {
			p.Note("%s to reboot; to see the progress: clusterctl list-machines", output.Plural(len(machines), "machine is", "machines are"))
			return nil
		}
		return followReboots(cmd.Context(), p, client, machines)
	})
	return cmd
}

func (w rebootSelection) check(cmd *cobra.Command, args []string) error {
	ways := 0
	for _, way := range []bool{w.all, w.needed, w.cancel, len(args) > 0} {
		if way {
			ways++
		}
	}
	switch {
	case ways == 0:
		return cli.UsageError("%sno machine given; name some, or write --all or --needed", cli.ErrorPrefix(cmd))
	case ways > 1:
		return cli.UsageError("%sgive either machines, --all, --needed or --cancel", cli.ErrorPrefix(cmd))
	}
	return nil
}

// planCancel says which reboots --cancel would cancel.
func planCancel(ctx context.Context, p *cli.Program, client *api.Client) error {
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("machine reboot: %w", err)
	}
	result := &cancelPlan{Canceled: []string{}}
	p.Report.Set(result)
	p.Report.Changed(cli.Change{Kind: "reboots", Action: "cancel"})
	for _, m := range list.Machines {
		if r := m.Reboot; r != nil && (r.Phase == api.RebootWaiting || r.Phase == api.RebootLeaving || r.Failed != "") {
			result.Canceled = append(result.Canceled, output.MachineName(m))
			fmt.Fprintf(p.Stdout, "The reboot of %s would be cancelled\n", m.Called())
		}
	}
	fmt.Fprintln(p.Stdout, "No more machines would be rebooted")
	return nil
}

func cancelReboots(ctx context.Context, p *cli.Program, client *api.Client) error {
	if err := client.CancelReboots(ctx); err != nil {
		return fmt.Errorf("machine reboot: %w", err)
	}
	p.Report.Changed(cli.Change{Kind: "reboots", Action: "cancel"})
	fmt.Fprintln(p.Stdout, "No more machines are rebooted")
	return nil
}

// toReboot are the machines to reboot, in the order that moves the fewest units twice:
// units that leave the first machines go to others that are still to be rebooted. The
// leader comes last, so that the cluster changes its leader once.
func toReboot(ctx context.Context, p *cli.Program, client *api.Client, w rebootSelection, args []string) ([]api.Machine, error) {
	machines, err := currentMachines(ctx, client, "machine reboot", args)
	if err != nil {
		return nil, err
	}
	if len(args) == 0 {
		list, err := client.Machines(ctx)
		if err != nil {
			return nil, fmt.Errorf("machine reboot: %w", err)
		}
		for _, m := range list.Machines {
			switch {
			case w.needed && m.RebootNeeded == "":
			case m.State != api.StateAlive:
				p.Note("clusterctl: note: %s is %s, and is left out", m.Called(), m.State)
			default:
				machines = append(machines, m)
			}
		}
		if len(machines) == 0 {
			p.Report.Unchanged()
			fmt.Fprintln(p.Stdout, "No machine needs a reboot")
		}
	}
	slices.SortFunc(machines, func(a, b api.Machine) int {
		if a.Leader != b.Leader {
			return map[bool]int{true: 1, false: -1}[a.Leader]
		}
		return cmp.Or(a.Units-b.Units, strings.Compare(output.MachineName(a), output.MachineName(b)))
	})
	return machines, nil
}

// planReboots says in which order machines would be rebooted, and what their units would do.
func planReboots(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine) error {
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("machine reboot: %w", err)
	}
	names := output.NamesByID(list.Machines)
	volumes, _ := client.Volumes(ctx) // the oldest control machines know of none
	arrived := map[registry.MachineID]int{}
	plan := &rebootPlan{}
	p.Report.Set(plan)
	for i, m := range machines {
		prospect, err := client.Simulate(ctx, drained([]api.Machine{m}))
		if err != nil {
			return fmt.Errorf("machine reboot: %w", err)
		}
		plan.Sequence = append(plan.Sequence, plannedReboot{output.MachineName(m), whatif.PlacementOf(prospect, names)})
		moves, stops := rebootOf(m.ID, prospect, names, arrived)
		fmt.Fprintf(p.Stdout, "%d. %s: %s\n", i+1, m.Called(), moves)
		for _, line := range stops {
			fmt.Fprintf(p.Stdout, "   %s\n", line)
		}
		planCopies(ctx, p, client, aloneIn(volumes.Volumes, m), m)
		if slices.ContainsFunc(volumes.Volumes, whatif.ConfirmsAlways) {
			whatif.NotePauses(ctx, p, client, m)
		}
	}
	noteTiedInstances(ctx, p, client, machines)
	return nil
}

// planCopies says what a machine's reboot means for the volumes that it leaves with one copy.
func planCopies(ctx context.Context, p *cli.Program, client *api.Client, alone []api.Volume, m api.Machine) {
	if len(alone) == 0 {
		return
	}
	other := alone[0].Machine // a pair has no third
	for i, v := range alone {
		text := "volume " + v.Name + " has no standby meanwhile"
		if v.Replication.ConfirmsAlways {
			text = "volume " + v.Name + " needs another standby meanwhile, or its writes pause"
		} else if v.Replication.Confirms {
			text += ", and answers are confirmed without one"
		}
		fmt.Fprintf(p.Stdout, "   %s\n", text)
		alone[i].Machine = m.ID // an earlier reboot may bring it here
	}
	whatif.NoteMovedPrimaries(ctx, p, client, alone, other)
}

// rebootOf says where units of a machine would go, and which would stop with it. It counts in arrived
// the units that each machine gets, since those leave again in its turn.
func rebootOf(m registry.MachineID, prospect api.Prospect, names map[registry.MachineID]string, arrived map[registry.MachineID]int) (moves string, stops []string) {
	to := map[string]int{}
	moved := 0
	for _, move := range prospect.Moves {
		if len(move.To) == 1 && slices.Contains(move.From, m) {
			to[names[move.To[0]]]++
			arrived[move.To[0]]++
			moved++
		}
	}
	for _, u := range prospect.Pending {
		switch {
		case !slices.Contains(u.On, m):
		case u.KeepsLast:
			stops = append(stops, fmt.Sprintf("%s can't leave, and holds up the reboot: %s", u.Unit, u.Text))
		default:
			stops = append(stops, fmt.Sprintf("%s can't leave, and stops while it reboots: %s", u.Unit, u.Text))
		}
	}
	if arrived[m] > 0 {
		again := output.Plural(arrived[m], "unit from an earlier step moves", "units from earlier steps move") + " again"
		if moved == 0 {
			return again, stops
		}
		stops = slices.Insert(stops, 0, again)
	}
	if moved == 0 {
		return "no unit moves", stops
	}
	moves = output.Plural(moved, "unit moves", "units move")
	where := slices.Sorted(maps.Keys(to))
	if len(where) == 1 {
		return moves + " to " + where[0], stops
	}
	for i, name := range where {
		where[i] = fmt.Sprintf("%d to %s", to[name], name)
	}
	return moves + ", " + strings.Join(where, ", "), stops
}

const (
	rebootPoll   = 500 * time.Millisecond // how often clusterctl checks the progress of reboots
	rebootSilent = 15 * time.Minute       // how long it waits without an answer
)

// reboots are machines being rebooted, as clusterctl sees them.
type reboots struct {
	p      *cli.Program
	live   *output.Live
	open   []api.Machine // as they were before
	done   []string
	left   []string // that somebody else cancelled
	since  time.Time
	phase  string // of the one whose turn it is
	failed string
	why    string

	volumes []api.Volume
	noticed []string // the lags that were printed in this phase
}

// followReboots reports the machines' progress until all are back, or one fails to come back.
func followReboots(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine) error {
	r := &reboots{p: p, live: p.Live(), open: machines, since: time.Now()}
	defer r.live.Clear()
	defer func() { p.Report.Set(rebootResult{Rebooted: cli.List(r.done), Failed: r.failed}) }()
	answered := time.Now()
	for len(r.open) > 0 {
		if !backoff.Sleep(ctx, rebootPoll) {
			return cli.Failure(api.ExitCanceled, "machine reboot: interrupted; the cluster still reboots the machines; to stop that: clusterctl machine reboot --cancel")
		}
		asking, cancel := context.WithTimeout(ctx, 5*time.Second)
		list, err := client.Machines(asking)
		volumes, _ := client.Volumes(asking) // they only explain a wait
		r.volumes = volumes.Volumes
		cancel()
		if err == nil && list.Stale == 0 {
			answered = time.Now()
			r.observe(list.Machines)
		} else if time.Since(answered) > rebootSilent {
			return cli.Failure(api.ExitNoAnswer, "machine reboot: no answer for %v: %v", rebootSilent, err)
		}
	}
	return r.end()
}

// observe records the machines' current state.
func (r *reboots) observe(machines []api.Machine) {
	var open []api.Machine
	for _, was := range r.open {
		i := slices.IndexFunc(machines, func(m api.Machine) bool { return m.ID == was.ID })
		switch {
		case i < 0:
			r.left = append(r.left, was.Called())
		case machines[i].Reboot != nil && machines[i].Reboot.Failed != "":
			r.failed, r.why = output.MachineName(was), machines[i].Reboot.Failed
		case machines[i].Reboot != nil:
			open = append(open, was)
			r.print(machines[i])
		case machines[i].Boot != was.Boot:
			r.live.Clear()
			fmt.Fprintf(r.p.Stdout, "Machine %s rebooted\n", was.Called())
			r.p.Warn(laggingCopy(r.volumes, was))
			r.done = append(r.done, output.MachineName(was))
		default:
			r.left = append(r.left, was.Called())
		}
	}
	r.open = open
}

// print reports on the machine whose turn it is.
func (r *reboots) print(m api.Machine) {
	text := ""
	switch m.Reboot.Phase {
	case api.RebootLeaving:
		text = fmt.Sprintf("%s: units are leaving it, %d left", m.Called(), m.Units)
	case api.RebootDown:
		text = m.Called() + ": it reboots"
	case api.RebootBack:
		text = m.Called() + ": it is back, its units are still starting"
	default:
		return
	}
	lag := ""
	if m.Reboot.Phase != api.RebootDown {
		lag = laggingCopy(r.volumes, m)
	}
	if lag != "" {
		text += "; " + lag
	}
	phase := string(m.ID) + m.Reboot.Phase
	if phase != r.phase {
		r.phase = phase
		r.since = time.Now()
		r.noticed = nil
	}
	isNew := len(r.noticed) == 0 || lag != "" && !slices.Contains(r.noticed, lag) // a standby may fall behind repeatedly
	if isNew && !r.live.Terminal() {
		r.noticed = append(r.noticed, lag)
		r.p.Note("%s", text)
	}
	r.live.Show(fmt.Sprintf("%s (%v); %d done, %d to come", text, time.Since(r.since).Round(time.Second), len(r.done), len(r.open)-1))
}

func (r *reboots) end() error {
	if r.failed == "" && len(r.left) == 0 {
		return nil
	}
	text := "machine reboot: "
	if r.failed != "" {
		text += fmt.Sprintf("%s: %s", r.failed, r.why)
	} else {
		text += "it was ended before all machines were rebooted"
	}
	if len(r.done) > 0 {
		text += "\nrebooted: " + strings.Join(r.done, " ")
	}
	if len(r.left) > 0 {
		text += "\nnot rebooted: " + strings.Join(r.left, " ")
	}
	if r.failed != "" {
		text += "\nto see its state: clusterctl machine show " + r.failed
	}
	if len(r.left) > 0 {
		text += "\nto continue: clusterctl machine reboot " + strings.Join(r.left, " ")
	}
	return cli.Failure(api.ExitFailed, "%s", text)
}
