package machinecmd

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/prompt"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/strict"
)

// strictResult is the JSON report of machine strict.
type strictResult struct {
	cli.Facts
	Strict bool          `json:"strict"` // when the command has ended
	Rules  []strict.Rule `json:"rules,omitempty"`
}

func newMachineStrict(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "strict [on|off]",
		Short: "Show or set whether the cluster refuses unsafe changes",
		Long: `Show or set whether the cluster is strict. A strict cluster refuses plans that end a protection
unless they have --unprotect, and has safe defaults for ports, roles, deployers and backups.

Switching it on stops nothing that runs. --dry-run lists the rules, and what they mean for the
units and people that the cluster has now. See clusterctl help strict.`,
		Example:   "  clusterctl machine strict on --dry-run\n  clusterctl machine strict on",
		Args:      cli.CheckArgs(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"on", "off"},
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "list what would change, and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask before it is switched off")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		ctx := cmd.Context()
		if len(args) == 0 {
			return showStrict(ctx, p, client)
		}
		if args[0] != "on" && args[0] != "off" {
			return cli.UsageError("machine strict %s: write on or off", args[0])
		}
		asked := strict.Switch{Strict: args[0] == "on", DryRun: *dryRun}
		asks := !asked.Strict && !asked.DryRun && !*yes
		if asks {
			if err := p.Confirm(ctx, "machine strict off", "Let scripts end protections with only a warning?"); err != nil {
				return err
			}
		}
		return setStrict(ctx, p, client, asked)
	})
	return cmd
}

func showStrict(ctx context.Context, p *cli.Program, client *api.Client) error {
	isStrict, err := strict.Is(ctx, client)
	if err != nil {
		return fmt.Errorf("machine strict: %w", err)
	}
	p.Report.Set(strictResult{Strict: isStrict})
	fmt.Fprintln(p.Stdout, "The cluster is", strictWord(isStrict))
	return nil
}

func setStrict(ctx context.Context, p *cli.Program, client *api.Client, asked strict.Switch) error {
	plan, err := strict.SetCall.Do(ctx, client, asked)
	if err != nil {
		return fmt.Errorf("machine strict: %w", err)
	}
	isPending := plan.Changes && asked.DryRun
	p.Report.Set(strictResult{Strict: asked.Strict != isPending, Rules: plan.Rules})
	if !plan.Changes {
		fmt.Fprintf(p.Stdout, "The cluster is %s, as before\n", strictWord(asked.Strict))
		return nil
	}
	action := "disable"
	if asked.Strict {
		action = "enable"
	}
	p.Report.Changed(cli.Change{Kind: "strict", Action: action})
	if asked.DryRun {
		fmt.Fprintln(p.Stdout, "The cluster would be", strictWord(asked.Strict))
	} else {
		fmt.Fprintln(p.Stdout, "The cluster is now", strictWord(asked.Strict))
	}
	for _, rule := range plan.Rules {
		if !asked.DryRun && len(rule.Findings) == 0 {
			continue
		}
		fmt.Fprintf(p.Stdout, "- %s\n", rule.Summary)
		for _, finding := range rule.Findings {
			fmt.Fprintf(p.Stdout, "    %s\n", finding)
		}
	}
	return nil
}

func strictWord(isStrict bool) string {
	if isStrict {
		return "strict"
	}
	return "not strict"
}

// offerStrict asks whether a cluster that machine add has created is to be strict. A script gets
// a cluster that is not, and a note.
func (a *addition) offerStrict(ctx context.Context, client *api.Client) error {
	const later = "clusterctl: note: to have the cluster refuse unsafe changes: clusterctl machine strict on"
	if a.yes || !output.IsTerminal(os.Stdin) {
		a.Note(later)
		return nil
	}
	a.Note("A strict cluster refuses changes that end a protection or open a port by accident; see clusterctl help strict.")
	agrees, err := prompt.Confirm(ctx, a.Stderr, "Make the cluster strict? That is recommended.")
	if err != nil {
		return err
	}
	if !agrees {
		a.Note(later)
		return nil
	}
	return setStrict(ctx, a.Program, client, strict.Switch{Strict: true})
}
