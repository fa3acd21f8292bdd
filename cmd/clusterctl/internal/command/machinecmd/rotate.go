package machinecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const rotateVerb = "machine rotate-keys"

// rotateResult is the JSON report of machine rotate-keys.
type rotateResult struct {
	cli.Facts
	accesscalls.RotationEffects
}

func newMachineRotateKeys(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rotate-keys",
		Short: "Replace the cluster's keys, as after a control machine has left",
		Long: `Replace the cluster's certificate authorities, its gossip key, and the key that seals its secrets.
Afterwards the old keys give no access to the cluster. No unit restarts.

All people need new certificates afterwards, and a machine that is off must join again with a token.
If you use a certificate yourself, this command replaces its files.

The cluster continues the rotation if this command is interrupted; run it again to follow it.
See clusterctl help security.`,
		Example: "  clusterctl machine rotate-keys --dry-run\n  clusterctl machine rotate-keys",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	r := &rotator{Program: p}
	cmd.Flags().BoolVar(&r.isDry, "dry-run", false, "list who and what would be affected, and change nothing")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "don't ask for confirmation")
	isUndo := cmd.Flags().Bool("undo", false, "go back to the old keys, while a rotation has not begun to drop them")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		if *isUndo && r.isDry {
			return cli.UsageError("%s: --undo has no dry run; give one of the two", rotateVerb)
		}
		r.client = client
		run := r.rotate
		if *isUndo {
			run = r.undo
		}
		return run(cmd.Context())
	})
	return cmd
}

// rotator is one rotate-keys command.
type rotator struct {
	*cli.Program
	client     *api.Client
	isDry, yes bool
	own        *ownFiles // nil unless the rotation replaces the caller's certificate
}

func (r *rotator) rotate(ctx context.Context) error {
	plan, err := rpc.Do(ctx, r.client, accesscalls.BeginRotationCall, accesscalls.RotationRequest{DryRun: true})
	if err != nil {
		return fmt.Errorf("%s: %w", rotateVerb, err)
	}
	if err := r.openOwnFiles(plan); err != nil {
		return err
	}
	if !plan.IsJoined && !r.yes || r.isDry {
		r.printPlan(plan)
	}
	if r.isDry {
		r.Report.Set(rotateResult{RotationEffects: plan.Effects})
		r.Report.Changed(cli.Change{Kind: "keys", Action: "replace"})
		return nil
	}
	if !plan.IsJoined && !r.yes {
		if err := r.Confirm(ctx, rotateVerb, "Replace the cluster's keys?"); err != nil {
			return err
		}
	}
	begun, err := rpc.Do(ctx, r.client, accesscalls.BeginRotationCall, accesscalls.RotationRequest{})
	if err != nil {
		return fmt.Errorf("%s: %w", rotateVerb, err)
	}
	r.NoteAll(begun.Notes)
	state, err := r.await(ctx, begun)
	if err != nil {
		return err
	}
	if state.Undone == begun.Rotation {
		return cli.Failure(api.ExitFailed, "%s: the rotation is undone, and the old keys stay: %s", rotateVerb, state.UndoneWhy)
	}
	r.Report.Set(rotateResult{RotationEffects: state.Effects})
	r.Report.Changed(cli.Change{Kind: "keys", Action: "replace"})
	r.printOutcome(state.Effects)
	return nil
}

func (r *rotator) undo(ctx context.Context) error {
	begun, err := rpc.Do(ctx, r.client, accesscalls.UndoRotationCall, api.None{})
	if err != nil {
		return fmt.Errorf("%s: %w", rotateVerb, err)
	}
	if err := r.openOwnFiles(begun); err != nil {
		return err
	}
	if _, err := r.await(ctx, begun); err != nil {
		return err
	}
	r.Report.Changed(cli.Change{Kind: "keys", Action: "undo"})
	fmt.Fprintln(r.Stdout, "The rotation is undone, and the old keys stay")
	return nil
}

func (r *rotator) openOwnFiles(begun accesscalls.RotationBegun) (err error) {
	if begun.RenewsCaller {
		r.own, err = openOwnFiles(r.Program)
	}
	return err
}

// silenceMax is how long the command outlasts a cluster that does not answer, as during a reboot.
const silenceMax = 2 * time.Minute

// await follows a rotation to its end, and keeps the caller's own certificate in step with it.
func (r *rotator) await(ctx context.Context, begun accesscalls.RotationBegun) (accesscalls.RotationState, error) {
	goesOn := "the cluster continues the rotation; clusterctl status shows it until it has ended"
	if r.own != nil {
		goesOn = "the rotation may be waiting for this command to replace your certificate; if clusterctl status still shows it, run the command again"
	}
	shown := progressPrinter{Program: r.Program}
	answered := time.Now()
	for {
		state, err := r.look(ctx)
		switch {
		case ctx.Err() != nil:
			r.Note("clusterctl: note: %s", goesOn)
			return state, ctx.Err()
		case err == nil && (state.Progress == nil || state.Progress.Rotation != begun.Rotation):
			return state, r.followOrder(ctx) // the last order drops the old authority
		case err == nil:
			answered = time.Now()
			shown.print(*state.Progress)
		case api.ExitCode(err) != api.ExitNoAnswer || time.Since(answered) > silenceMax:
			return state, fmt.Errorf("%s: %w; %s", rotateVerb, err, goesOn)
		}
		backoff.Sleep(ctx, 500*time.Millisecond)
	}
}

func (r *rotator) look(ctx context.Context) (accesscalls.RotationState, error) {
	if err := r.followOrder(ctx); err != nil {
		return accesscalls.RotationState{}, err
	}
	return rpc.Do(ctx, r.client, accesscalls.RotationStateCall, api.None{})
}

func (r *rotator) followOrder(ctx context.Context) error {
	if r.own == nil {
		return nil
	}
	hasChanged, err := r.own.follow(ctx, r.client)
	if err != nil || !hasChanged {
		return err
	}
	r.client, err = r.Redial()
	return err
}

// progressPrinter prints each phase once, and whom a phase waits for if that takes long.
type progressPrinter struct {
	*cli.Program
	last     accesscalls.RotationProgress
	since    time.Time
	reported string // what was last said to be awaited in this phase
}

func (p *progressPrinter) print(now accesscalls.RotationProgress) {
	const timeout = 20 * time.Second
	if now.Phase != p.last.Phase {
		p.Note("%s", now.Phase)
		p.reported = ""
	}
	if now != p.last {
		p.last = now
		p.since = time.Now()
	}
	if now.Awaited != "" && now.Awaited != p.reported && time.Since(p.since) > timeout {
		p.reported = now.Awaited
		p.Note("waiting for %s", now.Awaited)
	}
}

func (r *rotator) printPlan(plan accesscalls.RotationBegun) {
	if plan.IsJoined {
		fmt.Fprintln(r.Stdout, "A rotation is under way.")
	}
	fmt.Fprintln(r.Stdout, "The certificate authorities, the gossip key and the sealing key would be replaced. No unit would restart.")
	if r.own != nil {
		fmt.Fprintf(r.Stdout, "Your own certificate would be replaced in %s, and its CA in %s.\n", r.own.cert, r.own.ca)
	}
	r.printList("These machines are off, and would have to join again with a token", plan.Effects.Machines)
	r.printList("These people would need a new certificate", plan.Effects.People)
	r.printReadable(plan.Effects)
	if plan.Effects.IngressRoot {
		fmt.Fprintln(r.Stdout, "The ingress's own root would stay until you replace it.")
	}
}

func (r *rotator) printOutcome(left accesscalls.RotationEffects) {
	fmt.Fprintln(r.Stdout, "The cluster's keys are replaced, and the old ones give no access any more.")
	if r.own != nil {
		fmt.Fprintf(r.Stdout, "Your new certificate is in %s, and its CA in %s.\n", r.own.cert, r.own.ca)
	}
	r.printList("These machines were off; run clusterd join TOKEN on each, which keeps its data", left.Machines)
	r.printList("These people need a new certificate; on a control machine, run clusterd operator NAME", left.People)
	r.printReadable(left)
	if left.IngressRoot {
		fmt.Fprintln(r.Stdout, "The ingress's own root is exposed, until you replace it: clusterctl ingress ca --replace")
	}
	fmt.Fprintln(r.Stdout, "Make a new backup of the cluster: an earlier one restores the old keys.")
}

func (r *rotator) printReadable(e accesscalls.RotationEffects) {
	r.printList("The old keys could read these secrets; if a disk may have been read, change their values", e.Secrets)
	if len(e.Secrets) > 0 {
		fmt.Fprintln(r.Stdout, "Change a password where it is checked first; for a repository of backups: restic key passwd")
	}
	r.printList("The old keys could read the URLs of these receivers", e.Receivers)
	r.printList("The old keys could read the private keys of these sites", e.Sites)
}

func (r *rotator) printList(heading string, names []string) {
	if len(names) > 0 {
		fmt.Fprintf(r.Stdout, "%s:\n  %s\n", heading, strings.Join(names, "\n  "))
	}
}

// noteExposedKeys advises a rotation after a removal, if the cluster's keys have left with a machine.
func noteExposedKeys(ctx context.Context, p *cli.Program, client *api.Client) {
	list, _ := rpc.Do(ctx, client, accesscalls.RotationProblemsCall, api.None{}) // status says it, too
	for _, problem := range list.Problems {
		if problem.Kind == accesscalls.KindExposed {
			p.Note("clusterctl: warning: the cluster's keys %s; unless you wipe it, replace them: %s", problem.What, problem.Next)
		}
	}
}
