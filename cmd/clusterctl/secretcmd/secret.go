package secretcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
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

func newSecretSet(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set NAME [FILE|-]",
		Aliases: []string{"create"},
		Short:   "Create or change a secret, from a file or standard input",
		Long: `Create or change a secret. Its text comes from a file or from standard input, byte for
byte; on a terminal you are asked for it. Units that use the secret are restarted if
the text is new.` + secretLong,
		Example: `  clusterctl secret set db-password
  clusterctl secret set tls.key ./tls.key
  openssl rand -hex 32 | clusterctl secret set session-key -`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 2 {
				return cli.ArgsError(cmd, fmt.Sprintf("%d arguments given", len(args)))
			}
			return secretArgs(cmd, args[:min(len(args), 1)])
		},
	}
	wait, why := await.AddFlags(cmd), cli.AddMessageFlag(cmd)
	cmd.RunE = wait.Checked("secret set", func(cmd *cobra.Command, args []string) error {
		text, err := readSecret(cmd.Context(), p, args[0], append(args, "-")[1])
		if err != nil {
			return fmt.Errorf("secret set %s: %w", args[0], err)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		set, err := client.SetSecret(cmd.Context(), args[0], api.SecretText{Text: text, Why: *why})
		if err != nil {
			return fmt.Errorf("secret set: %w", err)
		}
		return secretSet(cmd.Context(), p, client, args[0], set, wait)
	})
	return cmd
}

// secretSet reports the result of setting a secret, and waits for the units that restart.
func secretSet(ctx context.Context, p *cli.Program, client *api.Client, name string, set api.SecretSet, wait *await.Flags) error {
	var goals []deploy.Goal
	for _, u := range set.Units {
		if u.Target == "launched" && !u.Finished { // a finished job doesn't run again for a secret
			goals = append(goals, deploy.Goal{Verb: deploy.VerbRestart, Name: u.Name, Generation: u.Generation})
		}
	}
	said := fmt.Sprintf("Secret %s says that already", name)
	if set.Changed {
		said = fmt.Sprintf("Secret %s set, revision %d", name, set.Revision)
	}
	if len(goals) > 0 {
		said += "; it goes to " + output.Join(output.Map(goals, func(g deploy.Goal) unit.Name { return g.Name }), ", ")
	}
	fmt.Fprintln(p.Stdout, said)
	if len(goals) == 0 || wait.NoBlock {
		return nil
	}
	return await.Wait(ctx, p, client, "secret set", goals, wait.Timeout)
}

// readSecret reads a file, standard input, or what is typed there.
func readSecret(ctx context.Context, p *cli.Program, name, file string) ([]byte, error) {
	var from io.Reader = os.Stdin
	switch {
	case file != "-":
		f, err := os.Open(file)
		if err != nil {
			return nil, cli.UsageError("%v; give the secret in a file or on standard input, never as an argument", cli.FileError(err))
		}
		defer f.Close()
		from = f
	case output.IsTerminal(os.Stdin):
		return p.ReadPassword(ctx, "Secret "+name+": ")
	}
	text, err := io.ReadAll(io.LimitReader(from, api.SecretMax+1))
	switch {
	case err != nil:
		return nil, cli.FileError(err)
	case len(text) == 0:
		return nil, cli.UsageError("it is empty; a secret has at least 1 byte")
	case len(text) > api.SecretMax:
		return nil, cli.UsageError("it is larger than %d KiB; put large data into a volume", api.SecretMax>>10)
	}
	for _, note := range secretNotes(text) {
		p.Note("clusterctl: note: %s", note)
	}
	return text, nil
}

// secretNotes names what an editor or a shell has probably added to a secret. The secret is
// stored as it is in any case.
func secretNotes(text []byte) (notes []string) {
	switch {
	case isUTF16(text):
		return []string{"the secret seems to be in UTF-16, and is stored unchanged; most programs expect UTF-8: iconv -f UTF-16 -t UTF-8 FILE"}
	case bytes.HasPrefix(text, []byte("\ufeff")):
		notes = append(notes, "the byte order mark at its beginning is part of the secret; to leave it out: tail -c +4 FILE")
	}
	if bytes.IndexByte(text, '\n') == len(text)-1 {
		end := len(text) - len(bytes.TrimSuffix(text[:len(text)-1], []byte("\r")))
		notes = append(notes, fmt.Sprintf("the final newline is part of the secret; to leave it out: printf '%%s' TEXT, or head -c -%d FILE", end))
	}
	return notes
}

// isUTF16 recognizes UTF-16 by its byte order mark, or by a zero in every second byte.
func isUTF16(text []byte) bool {
	if len(text)%2 != 0 || len(text) < 4 {
		return false
	}
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) || bytes.HasPrefix(text, []byte{0xfe, 0xff}) {
		return true
	}
	for i := 0; i < len(text); i += 2 {
		if (text[i] == 0) == (text[i+1] == 0) || (text[i] == 0) != (text[0] == 0) {
			return false
		}
	}
	return true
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
		{Name: "units", Cell: func(s api.Secret) string { return output.Join(s.Units, ",") }},
	}
}

func newSecretList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the secrets and the units that use them",
		Example: "  clusterctl secret list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, secretColumns, "name", "revision", "changed", "who", "units")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := listSecrets(cmd.Context(), p)
		if err != nil {
			return fmt.Errorf("secret list: %w", err)
		}
		return cli.PrintList(p, flags.ForTerminal(cmd, p.Stdout, "", "who"), secretColumns, list.Secrets, list.Secrets, list.Stale)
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
				fmt.Fprintf(p.Stdout, "Secret %s removed\n", name)
			}
			return errors.Join(errs...)
		}),
	}
}
