package imagecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/logins"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

const passwordBytesMax = 32 << 10

func secretOf(verb, text string) (string, error) {
	host, err := image.ParseHost(text)
	if err != nil {
		return "", cli.UsageError("%s: %v; write HOST or HOST:PORT", verb, err)
	}
	return registry.LoginSecret(host), nil
}

func newLogin(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "login REGISTRY [--username USER]",
		Short: "Store the cluster's login for an image registry",
		Long: `Store one login for all machines, as a secret. A machine gets it only while it pulls an image of
that registry for a unit, and prefers a login of its own. The password is asked for, or read
from standard input. Without --username, this computer's docker or podman login is taken.
A control machine then tries the login; a failure is a warning.`,
		Example: "  clusterctl image login registry.example --username ci --password-stdin < password.txt",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	user := cmd.Flags().StringP("username", "u", "", "the user's name at the image registry")
	fromStdin := cmd.Flags().Bool("password-stdin", false, "read the password from standard input")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		name, err := secretOf("image login", args[0])
		if err != nil {
			return err
		}
		host, _ := image.ParseHost(args[0]) // secretOf has checked it
		var login string
		if cmd.Flags().Changed("username") || *fromStdin {
			login, err = readLogin(cmd, p, *user, *fromStdin)
		} else {
			login, err = dockerLogin(p, host)
		}
		if err != nil {
			return err
		}
		if _, err := client.SetSecret(cmd.Context(), name, api.SecretText{Text: []byte(login)}); err != nil {
			return fmt.Errorf("image login %s: %w", args[0], err)
		}
		p.Report.Changed(cli.Change{Kind: "secret", Name: name, Action: "set"})
		fmt.Fprintf(p.Stdout, "Login for %s stored as the secret %s\n", args[0], name)
		p.TryLogin(cmd.Context(), client, host)
		return nil
	})
	return cmd
}

// readLogin returns USER:PASSWORD.
func readLogin(cmd *cobra.Command, p *cli.Program, user string, fromStdin bool) (_ string, err error) {
	if user == "" || strings.Contains(user, ":") {
		return "", cli.UsageError("image login: give --username a name, without a colon")
	}
	var text []byte
	if fromStdin {
		text, err = io.ReadAll(io.LimitReader(cmd.InOrStdin(), passwordBytesMax+1))
	} else {
		text, err = p.ReadPassword(cmd.Context(), "Password: ")
	}
	password := strings.TrimRight(string(text), "\r\n")
	if err != nil || password == "" || len(password) > passwordBytesMax {
		return "", cli.UsageError("image login: no password of up to %d KiB was read; type it on a terminal, or add --password-stdin", passwordBytesMax>>10)
	}
	return user + ":" + password, nil
}

// dockerLogin returns the USER:PASSWORD that docker or podman has on this computer.
func dockerLogin(p *cli.Program, host string) (string, error) {
	user, password, err := logins.Password(host)
	if err != nil {
		return "", cli.UsageError("image login %s: take docker's login: %v; give --username and a password instead", host, err)
	}
	p.Note("clusterctl: note: the cluster gets this computer's login, of the user %q", user)
	return user + ":" + password, nil
}

func newLogout(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "logout REGISTRY",
		Short:   "Remove the cluster's login for an image registry",
		Example: "  clusterctl image logout registry.example",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			name, err := secretOf("image logout", args[0])
			if err != nil {
				return err
			}
			if err := api.RemoveSecretCall.At(name).Send(cmd.Context(), client, api.None{}); err != nil {
				return fmt.Errorf("image logout %s: %w", args[0], err)
			}
			p.Report.Changed(cli.Change{Kind: "secret", Name: name, Action: "remove"})
			fmt.Fprintf(p.Stdout, "Login for %s removed\n", args[0])
			return nil
		}),
	}
}
