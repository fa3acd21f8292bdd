package secretcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

func newSecretSet(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set NAME [FILE|-] | NAME=FILE...",
		Aliases: []string{"create"},
		Short:   "Create or change secrets, from files or standard input",
		Long: `Create or change a secret. Its text comes from a file or from standard input, byte for
byte; on a terminal you are asked for it. Units that use the secret are restarted if
the text is new. If one of them fails, the previous text is restored for all.

Secrets that are given as NAME=FILE change in one step, and are restored together.
A machine tries the secret of a backup repository; a failure is a warning.` + secretLong,
		Example: `  clusterctl secret set db-password
  clusterctl secret set tls.key ./tls.key
  clusterctl secret set tls.cert=cert.pem tls.key=key.pem
  openssl rand -hex 32 | clusterctl secret set session-key -`,
		Args: func(cmd *cobra.Command, args []string) error {
			_, err := sourcesOf(cmd, args)
			return err
		},
	}
	wait, why := await.AddFlags(cmd), cli.AddMessageFlag(cmd)
	set := cmd.Flags().String("set", "", "the application that owns a new secret, and whose deployers may use and change it")
	dry := cli.AddDryRun(cmd)
	cmd.RunE = wait.Checked("secret set", func(cmd *cobra.Command, args []string) error {
		sources, err := sourcesOf(cmd, args)
		if err != nil {
			return err
		}
		values := api.SecretValues{Set: *set, Why: *why}
		for _, s := range sources {
			text, err := readSecret(cmd.Context(), p, s.name, s.file)
			if err != nil {
				return fmt.Errorf("secret set %s: %w", s.name, err)
			}
			for _, note := range secretNotes(text) {
				if len(sources) > 1 {
					note = s.name + ": " + note
				}
				p.Note("clusterctl: note: %s", note)
			}
			values.Secrets = append(values.Secrets, api.SecretValue{Name: s.name, Text: text})
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		if *dry {
			return planSecrets(cmd.Context(), p, client, values)
		}
		result, err := client.SetSecrets(cmd.Context(), values)
		if err != nil {
			return fmt.Errorf("secret set: %w", err)
		}
		return secretSet(cmd.Context(), p, client, result, wait)
	})
	return cmd
}

// source says where a secret's value is read from; the file "-" is standard input.
type source struct{ name, file string }

// sourcesOf reads the arguments of secret set. No secret has "=" in its name, which tells the two
// forms apart.
func sourcesOf(cmd *cobra.Command, args []string) (sources []source, err error) {
	if len(args) == 0 || !strings.Contains(args[0], "=") {
		if len(args) > 2 {
			return nil, cli.ArgsError(cmd, fmt.Sprintf("%d arguments given", len(args)))
		}
		if err := secretArgs(cmd, args[:min(len(args), 1)]); err != nil {
			return nil, err
		}
		return []source{{args[0], append(slices.Clone(args), "-")[1]}}, nil
	}
	for i, arg := range args {
		name, file, _ := strings.Cut(arg, "=")
		if file == "" { // the argument may be a value, so it is not printed
			return nil, cli.UsageError("secret set: argument %d is not NAME=FILE; give each secret in that form, or a single one as NAME FILE", i+1)
		}
		if err := secretArgs(cmd, []string{name}); err != nil {
			return nil, err
		}
		if file == "-" && slices.ContainsFunc(sources, func(s source) bool { return s.file == "-" }) {
			return nil, cli.UsageError("secret set %s: only one secret can come from standard input; give the others in files", name)
		}
		sources = append(sources, source{name, file})
	}
	return sources, nil
}

// secretSet reports the result of setting secrets, and waits for the units that restart.
func secretSet(ctx context.Context, p *cli.Program, client *api.Client, set api.SecretsSet, wait *await.Flags) error {
	reportSecrets(p, set)
	var goals []deploy.Goal
	for _, u := range set.Units {
		if isStartedByAnother(u) {
			goals = append(goals, deploy.Goal{Verb: deploy.VerbLoad, Name: u.Name, Generation: u.Generation})
		} else if restartsForSecret(u) {
			goals = append(goals, deploy.Goal{Verb: deploy.VerbRestart, Name: u.Name, Generation: u.Generation})
		}
	}
	said := strings.Join(output.Map(set.Secrets, func(s api.SecretResult) string {
		if s.Changed {
			return fmt.Sprintf("Secret %s set, revision %d", s.Name, s.Revision)
		}
		return fmt.Sprintf("Secret %s says that already", s.Name)
	}), "\n")
	switch to := phrase.Join(output.Map(goals, func(g deploy.Goal) unit.Name { return g.Name }), ", "); {
	case len(goals) > 0 && len(set.Secrets) > 1:
		said += "\nThey go to " + to
	case len(goals) > 0:
		said += "; it goes to " + to
	}
	fmt.Fprintln(p.Stdout, said)
	for _, note := range set.Notes {
		p.Note("clusterctl: note: %s", note)
	}
	repositoriesWork := len(set.Repositories) > 0 && p.TryRepositories(ctx, client, set.Repositories)
	defer wait.Passwords(ctx, p, client, set.Secrets)
	if len(goals) == 0 || wait.NoBlock {
		return nil
	}
	if repositoriesWork {
		awaitNewLookups(ctx, client, set.Units)
	}
	err := await.Wait(ctx, p, client, "secret set", goals, wait.Timeout)
	if exit := cli.ExitCode(err); exit == api.ExitWentBack || exit == api.ExitFailed || exit == api.ExitUnplaced {
		return errors.Join(append([]error{err}, afterFailure(ctx, client, set.Secrets, exit)...)...)
	}
	return err
}

// afterFailure says for each changed secret which of its revisions is the current one now.
func afterFailure(ctx context.Context, client *api.Client, set []api.SecretResult, exit int) (errs []error) {
	list, err := client.Secrets(ctx)
	if err != nil {
		return []error{cli.Failure(exit, "secret set: to see which revisions are current now: clusterctl secret list")}
	}
	for _, s := range list.Secrets {
		i := slices.IndexFunc(set, func(r api.SecretResult) bool { return r.Name == s.Name && r.Changed })
		switch {
		case i < 0:
		case s.TakenBack != nil && s.TakenBack.Revision == set[i].Revision:
			errs = append(errs, cli.Failure(exit, "secret set %s: revision %d was rolled back; all its units return to revision %d", s.Name, set[i].Revision, s.Revision))
		case s.Revision == set[i].Revision:
			errs = append(errs, cli.Failure(exit, "secret set %s: revision %d stays the current one; see clusterctl secret list", s.Name, s.Revision))
		}
	}
	return errs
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
	return text, nil
}

// secretNotes names what an editor or a shell has probably added to a secret. The secret is
// stored as it is in any case.
func secretNotes(text []byte) (notes []string) {
	if !bytes.Equal(textfile.Decode(text), text) {
		notes = append(notes, "the byte order mark at its beginning is part of the secret; most programs expect UTF-8 without one")
	}
	if bytes.IndexByte(text, '\n') == len(text)-1 {
		end := len(text) - len(bytes.TrimSuffix(text[:len(text)-1], []byte("\r")))
		notes = append(notes, fmt.Sprintf("the final newline is part of the secret; to leave it out: printf '%%s' TEXT, or head -c -%d FILE", end))
	}
	return notes
}
