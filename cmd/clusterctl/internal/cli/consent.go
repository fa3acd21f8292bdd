package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
)

// consent is what the user of one command has allowed it to unprotect.
type consent struct {
	named   api.Subjects // by --unprotect
	yes     bool         // by --yes
	isAsked bool         // a question of the command's own has named all losses
	agreed  []string     // the texts of the losses that need no further word
	report  protectionReport
}

// protectionReport has the fields of a [Report] about protections.
type protectionReport struct {
	Facts
	Unprotects  []api.Loss       `json:"unprotects,omitempty"`
	PublicPorts []api.PublicPort `json:"publicPorts,omitempty"`
	Keeps       []keptReport     `json:"keeps,omitempty"`
}

type keptReport struct {
	Unit  string   `json:"unit"`
	Keeps []string `json:"keeps"`
}

// noNames is the value of --unprotect without one. That is consent to nothing, and takes no argument for a name.
const noNames = "none"

// AddUnprotectFlag adds --unprotect to a command whose changes can end a protection.
func AddUnprotectFlag(cmd *cobra.Command) {
	const usage = "let the change end the protections of these `names`; a refusal prints them"
	cmd.Flags().StringArray("unprotect", nil, usage)
	cmd.Flag("unprotect").NoOptDefVal = noNames
}

// AddAllowNoBackup adds --allow-no-backup to a command that deletes volumes. No other consent covers it.
func AddAllowNoBackup(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool(volumecalls.AllowNoBackup, false, "delete volumes that have backups without a last one")
}

// BeginConsent makes each call of a command pass [Program.AgreeTo] if the cluster finds losses in it.
// So no command needs a check of its own.
func (p *Program) BeginConsent(cmd *cobra.Command) {
	lists, _ := cmd.Flags().GetStringArray("unprotect") // none without the flag
	if slices.Contains(lists, noNames) {
		p.Warn("--unprotect covers nothing without names; write --unprotect=NAME, with the equals sign")
	}
	lists = slices.DeleteFunc(lists, func(list string) bool { return list == noNames })
	p.consent.named = api.Subjects(strings.Join(lists, ","))
	p.consent.yes, _ = cmd.Flags().GetBool("yes")
	if isDryRun, _ := cmd.Flags().GetBool("dry-run"); isDryRun {
		p.consent.yes = true // a dry run asks no question
	}
	review := func(ctx context.Context, u api.Unprotection) error { return p.AgreeTo(ctx, &u) }
	cmd.SetContext(api.WithConsent(cmd.Context(), api.Consent{Subjects: p.consent.named, Review: review}))
}

// AgreeTo returns nil if the command may go on with these losses. u may be nil. Unless --unprotect names
// them all, it asks on a terminal, and otherwise refuses. It mentions no loss twice, so a command that has
// a plan calls it before its first step. The caller puts its verb before the error.
func (p *Program) AgreeTo(ctx context.Context, u *api.Unprotection) error {
	if u == nil {
		return nil
	}
	c := &p.consent
	p.reportLosses(u.Losses)
	texts := output.Map(u.Losses, func(loss api.Loss) string { return loss.Text })
	texts = slices.DeleteFunc(texts, func(text string) bool { return slices.Contains(c.agreed, text) })
	switch refusal := p.Unnamed(u); {
	case len(texts) == 0:
	case refusal == nil:
		for _, text := range texts {
			p.Warn("this " + text)
		}
	case p.mayAsk():
		question := "This " + strings.Join(texts, ",\nand ") + ".\nGo on?"
		if isAgreed, err := prompt.Confirm(ctx, p.Stderr, question); !isAgreed {
			return cmp.Or(err, Failure(api.ExitFailed, "the protections stay"))
		}
	default:
		return refusal
	}
	c.agreed = append(c.agreed, texts...)
	return nil
}

// Unnamed returns the refusal of some losses, unless --unprotect names them all. u may be nil.
func (p *Program) Unnamed(u *api.Unprotection) error {
	if u == nil || !slices.ContainsFunc(u.Losses, p.consent.lacks) {
		return nil
	}
	return api.Unprotects.Errorf("%v", unprotect.Refusal(u)) // without its losses, which a client would review again
}

func (c *consent) lacks(loss api.Loss) bool {
	return !c.isAsked && !c.named.Has(loss.Subject) && !slices.Contains(c.agreed, loss.Text)
}

func (p *Program) mayAsk() bool {
	return !p.consent.yes && !p.isEmbedded && output.IsTerminal(os.Stdin)
}

// GiveConsent allows all losses, after a question of the command's own that has named them.
func (p *Program) GiveConsent() { p.consent.isAsked = true }

func (p *Program) reportLosses(losses []api.Loss) {
	r := &p.consent.report
	r.Unprotects = Unique(append(r.Unprotects, losses...), func(loss api.Loss) string { return loss.Text })
	p.Report.Set(r)
}

// ProtectionLines returns the lines of a plan about ports and protections, and adds their facts to the report.
func (p *Program) ProtectionLines(plan api.DryRun) string {
	var text strings.Builder
	r := &p.consent.report
	for _, port := range plan.Ports {
		fmt.Fprintf(&text, "%-9s %s\n", "port", port.Text)
	}
	r.PublicPorts = Unique(append(r.PublicPorts, plan.Ports...), func(port api.PublicPort) string { return port.Text })
	for _, kept := range plan.Kept {
		fmt.Fprintf(&text, "%-9s %s keeps %s\n", "protect", kept.Unit, strings.Join(kept.Keeps, "; "))
		if kept.Subjects != "" {
			const format = "%-9s for the earlier state, name its number and add %s; for the present rule, apply its file again\n"
			fmt.Fprintf(&text, format, "", unprotect.Flag(kept.Subjects))
		}
		r.Keeps = append(r.Keeps, keptReport{string(kept.Unit), kept.Keeps})
	}
	if u := plan.Unprotects; u != nil {
		p.reportLosses(u.Losses)
		for _, loss := range u.Losses {
			var needs string
			if p.consent.lacks(loss) {
				needs = " (needs " + unprotect.Flag(api.Subjects(loss.Subject)) + ")"
			}
			fmt.Fprintf(&text, "%-9s %s%s\n", "unprotect", loss.Text, needs)
		}
	}
	if text.Len() > 0 {
		p.Report.Set(r)
	}
	return text.String()
}
