package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

func NewCat(p *cli.Program) *cobra.Command {
	var rendered *bool
	cmd := &cobra.Command{
		Use:   "cat UNIT...",
		Short: "Print unit files, byte for byte as they were submitted",
		Example: `  clusterctl cat busybox
  clusterctl cat --rendered web`,
		Args: cli.UnitArgs,
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			units, err := cli.ResolveUnits(cmd.Context(), client, "cat", args)
			if err != nil {
				return err
			}
			for _, u := range units {
				if !u.Known || u.Hash == "" {
					return cli.Failure(api.ExitUnknown, "cat %s: the cluster has no file for this unit; it only runs on a machine, see clusterctl status %s", u.Name, u.Name)
				}
				text, err := client.File(cmd.Context(), u.Hash)
				if err != nil {
					return fmt.Errorf("cat %s: %w", u.Name, err)
				}
				if *rendered {
					if text, err = renderedText(u.Name, text); err != nil {
						return err
					}
				} else {
					text, _ = bundle.Cut(text)
				}
				if _, err := p.Stdout.Write(text); err != nil {
					return fmt.Errorf("cat %s: %w", u.Name, err)
				}
			}
			return nil
		}),
	}
	rendered = cmd.Flags().Bool("rendered", false, "the service that systemd gets for a [Container] section")
	return cmd
}

// elsewhere is the status of a unit that no machine has reported.
func elsewhere(u api.Unit) string {
	var b strings.Builder
	b.WriteString("○ " + titleOf(u))
	if slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Active == api.Unknown }) {
		fmt.Fprintf(&b, "\n     Loaded: unknown (target %s)\n     Active: unknown (its machine doesn't report)\n", u.Target)
	} else {
		fmt.Fprintf(&b, "\n     Loaded: not-found (on no machine; target %s)\n     Active: inactive (dead)\n", u.Target)
	}
	for i := range u.States {
		fmt.Fprintf(&b, "     Placed: %s\n", deploy.Describe(&u.States[i]))
	}
	if u.Broken != "" {
		fmt.Fprintf(&b, "     Broken: %s\n", u.Broken)
	}
	if u.Pending != nil {
		fmt.Fprintf(&b, "    Pending: %s\n", u.Pending.Text)
		for _, r := range u.Pending.Refusals {
			fmt.Fprintf(&b, "             %s: %s (%d machines)\n", r.Rule, r.Detail, len(r.Machines)+r.Others)
		}
	}
	return output.PrintableLines(b.String())
}

// renderedText is what systemd gets for a unit file.
func renderedText(name unit.Name, src []byte) ([]byte, error) {
	l, err := container.Load(name, src)
	if err != nil {
		return nil, cli.Failure(api.ExitFailed, "%v", err)
	}
	return l.Text, nil
}
