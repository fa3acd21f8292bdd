package imagecmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/run"
)

func ruleColumns(bool) []output.Column[run.TrustRule] {
	return []output.Column[run.TrustRule]{
		{Name: "pattern", Cell: func(r run.TrustRule) string { return string(r.Pattern) }},
		{Name: "signer", Cell: func(r run.TrustRule) string { return r.Signer.ShortID() }},
		{Name: "identity", Cell: func(r run.TrustRule) string {
			return cmp.Or(r.Signer.Identity, r.Signer.IdentityPattern, "a public key")
		}},
		{Name: "issuer", Cell: func(r run.TrustRule) string { return cmp.Or(r.Signer.Issuer, "-") }},
	}
}

func newTrust(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trust [PATTERN]",
		Short: "Require signatures of images, or list the rules",
		Long: `Let images whose names match PATTERN run only with a valid cosign signature of their digest.
In a pattern, * matches anything but a slash, and ** matches anything. An image must meet all
patterns that match it. Several signers of one pattern are alternatives.

It first lists the running units that would fail their next start, and the machines that can't
tell, and then asks. Nothing is stopped.

Only admins may change rules. Without PATTERN, the rules are listed.`,
		Example: `  clusterctl image trust 'registry.example/shop/*' --public-key cosign.pub
  clusterctl image trust 'registry.example/**' --identity ci@example.org --issuer https://login.example.org --trusted-root trusted_root.json
  clusterctl image trust`,
		Args: cli.ArgsOr(cobra.MaximumNArgs(1), "give one pattern, in quotes"),
	}
	var signer run.Signer
	flags := cmd.Flags()
	key := flags.String("public-key", "", "file with the signer's public key, such as cosign.pub")
	flags.StringVar(&signer.Identity, "identity", "", "for keyless signatures: the signer's exact e-mail address or URI")
	flags.StringVar(&signer.IdentityPattern, "identity-pattern", "", "instead of --identity: a pattern with * and ** that the whole identity must match")
	flags.StringVar(&signer.Issuer, "issuer", "", "for keyless signatures: the URL of the OIDC issuer")
	root := flags.String("trusted-root", "", "for keyless signatures: file with Sigstore's trusted root")
	change := addChangeFlags(p, cmd, "image trust")
	table := output.AddTableFlags(cmd, ruleColumns, "pattern", "signer", "identity", "issuer")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) (err error) {
		if len(args) > 0 && cli.WantsJSON(cmd) { // without a pattern, the JSON is the list
			p.BeginReport()
		}
		complete := signer.Keyless() && signer.Issuer != "" && *root != ""
		keyless := signer.Identity + signer.IdentityPattern + signer.Issuer + *root
		switch {
		case len(args) == 0 && *key+keyless == "":
			rules, err := api.TrustRulesCall.Do(cmd.Context(), client, api.None{})
			if err != nil {
				return fmt.Errorf("image trust: %w", err)
			}
			return cli.PrintList(p, table, ruleColumns, rules.Rules, rules.Rules, 0)
		case len(args) == 0:
			return cli.UsageError("image trust: no pattern given; write one such as 'registry.example/shop/*'")
		case *key != "" && keyless == "":
			signer.PublicKey, err = readSignerFile("--public-key", *key)
		case *key == "" && complete:
			signer.TrustedRoot, err = readSignerFile("--trusted-root", *root)
		default:
			return cli.UsageError("image trust: give either --public-key, or all of --identity, --issuer and --trusted-root")
		}
		if err != nil {
			return err
		}
		return change.run(cmd.Context(), client, api.TrustChange{Pattern: args[0], Add: &signer})
	})
	return cmd
}

func readSignerFile(flag, name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, cli.UsageError("image trust: %s: %v", flag, err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, api.TrustFileBytesMax+1))
	switch {
	case err != nil:
		return nil, cli.UsageError("image trust: %s: %v", flag, err)
	case len(data) == 0:
		return nil, cli.UsageError("image trust: %s: %s is empty", flag, name)
	case bytes.Contains(data, []byte("PRIVATE KEY-----")):
		return nil, cli.UsageError("image trust: %s: %s has a private key, which was not sent; give the public one, such as cosign.pub", flag, name)
	}
	return data, nil
}

func newUntrust(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "untrust PATTERN",
		Short: "Remove the rule for a pattern, or one of its signers",
		Long: `Remove the rule for PATTERN, so that it no longer requires signatures.

With --signer, only that signer is removed, such as an old key. If others remain, it first lists the
running units that would fail their next start, and then asks. Only admins may change rules.`,
		Example: `  clusterctl image untrust 'registry.example/shop/*'
  clusterctl image untrust 'registry.example/shop/*' --signer 3f9c0a71d2be`,
		Args: cli.ArgsOr(cobra.ExactArgs(1), "give one pattern, in quotes; see the list: clusterctl image trust"),
	}
	signer := cmd.Flags().String("signer", api.AllSigners, "the signer to remove, as clusterctl image trust lists it")
	change := addChangeFlags(p, cmd, "image untrust")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		return change.run(cmd.Context(), client, api.TrustChange{Pattern: args[0], Remove: *signer})
	})
	return cmd
}

// trustChanger is what trust and untrust share.
type trustChanger struct {
	p           *cli.Program
	verb        string
	yes, dryRun *bool
}

func addChangeFlags(p *cli.Program, cmd *cobra.Command, verb string) trustChanger {
	return trustChanger{p, verb,
		cmd.Flags().BoolP("yes", "y", false, "don't ask, even if units would fail or machines can't tell"),
		cmd.Flags().Bool("dry-run", false, "only list the units that would fail")}
}

func (t trustChanger) run(ctx context.Context, client *api.Client, change api.TrustChange) error {
	change.DryRun = true
	result, err := api.ChangeTrustCall.Do(ctx, client, change)
	if err != nil {
		return fmt.Errorf("%s: %w", t.verb, err)
	}
	t.p.Report.Set(trustResult{Rule: result})
	for _, u := range result.Refused {
		fmt.Fprintln(t.p.Stdout, output.PrintableLines(fmt.Sprintf("%s on %s would fail its next start: %s", u.Unit, u.Machine, u.Why)))
	}
	for _, m := range result.Unchecked {
		fmt.Fprintln(t.p.Stdout, output.PrintableLines(fmt.Sprintf("machine %s was not checked: %s", m.Machine, m.Why)))
	}
	question := ""
	switch {
	case len(result.Refused)+len(result.Unchecked) > 0:
		question = "Change the rule for " + string(result.Pattern) + " anyway?"
	case result.Signers == 0 && change.Remove != api.AllSigners:
		question = "That is the last signer of " + string(result.Pattern) + ". Let its images run without a signature?"
	case *t.dryRun:
		fmt.Fprintln(t.p.Stdout, "No running unit would fail its next start.")
	}
	switch {
	case *t.dryRun:
		t.reportChange(result)
		return nil
	case !result.Changed:
		fmt.Fprintf(t.p.Stdout, "%s has this signer already.\n", result.Pattern)
		return nil
	case question != "" && !*t.yes:
		if err := t.p.Confirm(ctx, t.verb, question); err != nil {
			return err
		}
	}
	change.DryRun = false
	if result, err = api.ChangeTrustCall.Do(ctx, client, change); err != nil {
		return fmt.Errorf("%s: %w", t.verb, err)
	}
	t.reportChange(result)
	switch result.Signers {
	case 0:
		fmt.Fprintf(t.p.Stdout, "%s no longer requires a signature.\n", result.Pattern)
	case 1:
		fmt.Fprintf(t.p.Stdout, "%s requires a signature.\n", result.Pattern)
	default:
		fmt.Fprintf(t.p.Stdout, "%s requires a signature by one of %d signers.\n", result.Pattern, result.Signers)
	}
	return nil
}

func (t trustChanger) reportChange(result api.TrustResult) {
	if result.Changed {
		t.p.Report.Changed(cli.Change{Kind: "image-rule", Name: string(result.Pattern), Action: "change"})
	}
}
