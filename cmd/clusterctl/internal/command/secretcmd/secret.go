package secretcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const secretLong = `

A unit uses a secret with Secret=NAME in [Container], --secret NAME of docker run, or
LoadCredential=NAME in [Service]. A machine gets the secret while such a unit is assigned to
it, and keeps it in memory. No command prints a secret.`

// NewSecret builds the command secret.
func NewSecret(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "secret",
		Aliases: []string{"secrets"},
		Short:   "Store passwords and keys for units",
		Long:    "Store passwords and keys for units." + secretLong,
		Example: "  clusterctl secret set db-password password.txt",
	})
	cmd.AddCommand(newSecretSet(p), newSecretList(p), cli.With(cli.TakesReason, newSecretRemove(p)), newSecretInspect(p))
	return cmd
}

// secretArgs wants at least one name of a secret.
func secretArgs(cmd *cobra.Command, names []string) error {
	for _, name := range names {
		if !unit.IsSecretName(name) {
			return cli.UsageError("%s%q can't be the name of a secret; it has up to 200 letters, digits, dots, dashes and underscores, and begins with neither dot nor dash", cli.ErrorPrefix(cmd), name)
		}
	}
	return cli.ArgsAtLeast(1, "no secret named")(cmd, names)
}

func secretColumns(bool) []output.Column[api.Secret] {
	return []output.Column[api.Secret]{
		{Name: "name", Cell: func(s api.Secret) string { return s.Name }},
		{Name: "revision", Cell: func(s api.Secret) string { return strconv.FormatUint(s.Revision, 10) }},
		{Name: "changed", Cell: func(s api.Secret) string { return s.Changed.Local().Format(time.DateTime) }},
		{Name: "who", Cell: func(s api.Secret) string { return s.Who }},
		{Name: "units", Cell: func(s api.Secret) string { return phrase.Join(s.Units, ",") }},
		{Name: "set", Cell: func(s api.Secret) string { return s.Set }},
		{Name: "taken-back", Cell: takenBackRevision},
		{Name: "old", Cell: func(s api.Secret) string { return phrase.Join(s.OldUnits, ",") }},
	}
}

func takenBackRevision(s api.Secret) string {
	if s.TakenBack == nil {
		return ""
	}
	return strconv.FormatUint(s.TakenBack.Revision, 10)
}

// withFilled adds to the usual columns the others that have something to show.
func withFilled(fields []string, secrets []api.Secret) []string {
	fields = slices.Clone(fields)
	for _, c := range secretColumns(false) {
		if !slices.Contains(fields, c.Name) && slices.ContainsFunc(secrets, func(s api.Secret) bool { return c.Cell(s) != "" }) {
			fields = append(fields, c.Name)
		}
	}
	return fields
}

// noteStates explains the columns TAKEN-BACK and OLD.
func noteStates(p *cli.Program, secrets []api.Secret) {
	for _, s := range secrets {
		if b := s.TakenBack; b != nil {
			p.Note("clusterctl: note: revision %d of %s was rolled back: %s", b.Revision, s.Name, strings.Map(phrase.Printable, b.Why))
		}
		if len(s.OldUnits) > 0 {
			p.Note("clusterctl: note: %s of %s: %s; to update: clusterctl apply DIRECTORY, or set the current value again",
				output.Plural(len(s.OldUnits), "unit has an old revision", "units have an old revision"), s.Name,
				phrase.SomeOf(output.Map(s.OldUnits, func(u unit.Name) string { return string(u) })))
		}
	}
}

func newSecretList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the secrets and the units that use them",
		Long: `List the secrets and the units that use them. REVISION is the current one. Three more
columns appear when they apply: SET owns the secret, TAKEN-BACK is a newer revision with which
a unit failed, and OLD are the units that don't have the current revision.`,
		Example: "  clusterctl secret list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, secretColumns, "name", "revision", "changed", "who", "units")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := listSecrets(cmd.Context(), p)
		if err != nil {
			return fmt.Errorf("secret list: %w", err)
		}
		shown := flags.ForTerminal(cmd, p.Stdout, "", "old", "who")
		if !cmd.Flags().Changed("fields") && shown.Output == "table" {
			shown.Fields = withFilled(shown.Fields, list.Secrets)
			defer noteStates(p, list.Secrets)
		}
		return cli.PrintList(p, shown, secretColumns, list.Secrets, list.Secrets, list.Stale)
	}
	return cmd
}

func listSecrets(ctx context.Context, p *cli.Program) (api.Secrets, error) {
	client, err := p.Client()
	if err != nil {
		return api.Secrets{}, err
	}
	return client.Secrets(ctx)
}

// newSecretInspect is podman's secret inspect: it shows everything except the secret's value.
func newSecretInspect(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{Use: "inspect NAME...", Hidden: true, Short: "Show secrets without their text", Example: "  clusterctl secret inspect db-password"}
	cmd.Args = secretArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := listSecrets(cmd.Context(), p)
		if err != nil {
			return fmt.Errorf("secret inspect: %w", err)
		}
		found := []api.Secret{}
		for _, name := range args {
			i := slices.IndexFunc(list.Secrets, func(s api.Secret) bool { return s.Name == name })
			if i < 0 {
				return cli.Failure(api.ExitUnknown, "secret inspect: there is no secret %s; see clusterctl secret list", name)
			}
			found = append(found, list.Secrets[i])
		}
		p.Answer(inspected{Secrets: found})
		return output.PrintJSON(p.Stdout, found)
	}
	return cmd
}

func newSecretRemove(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"remove"},
		Short:   "Remove secrets that no unit uses",
		Example: "  clusterctl secret rm db-password",
		Args:    secretArgs,
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			var errs []error
			for _, name := range args {
				if err := client.RemoveSecret(cmd.Context(), name); err != nil {
					errs = append(errs, fmt.Errorf("secret rm: %w", err))
					continue
				}
				p.Report.Changed(cli.Change{Kind: "secret", Name: name, Action: "remove"})
				fmt.Fprintf(p.Stdout, "Secret %s removed\n", name)
			}
			return errors.Join(errs...)
		}),
	}
}

type inspected struct {
	cli.Facts
	Secrets []api.Secret `json:"secrets"`
}
