package unitcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/ineffective"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

// NewEdit builds the command edit.
func NewEdit(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "edit UNIT",
		Short: "Change a unit's file in an editor; a unit that runs is updated",
		Long: `Open a unit's file in the editor that EDITOR names, and submit what you save. If the
unit runs, it gets the new text as with start --replace. If the cluster refuses the
text, it stays in a file whose name is printed. If the unit comes from a directory that
you apply, change it there, too.`,
		Example: "  clusterctl edit web\n  EDITOR='sed -i s/1.0/1.1/' clusterctl edit web",
		Args:    cli.OneUnit,
	}
	allow := unitfile.AddAllowUnknown(cmd)
	why := cli.AddMessageFlag(cmd)
	wait := await.AddFlags(cmd)
	cmd.RunE = wait.Checked("edit", p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		units, err := cli.ResolveUnits(cmd.Context(), client, "cat", args) // which takes templates, too
		if err != nil {
			return err
		}
		if len(units) != 1 || units[0].Hash == "" {
			return cli.UsageError("edit %s: name one unit that has a file in the cluster store; see clusterctl list-unit-files", args[0])
		}
		u := units[0]
		whole, err := client.File(cmd.Context(), u.Hash)
		if err != nil {
			return fmt.Errorf("edit %s: %w", u.Name, err)
		}
		text, files := bundle.Cut(whole)
		file, edited, err := editText(cmd.Context(), p, u.Name, text)
		if err != nil {
			return fmt.Errorf("edit %s: %w", u.Name, err)
		}
		if bytes.Equal(text, edited) {
			os.RemoveAll(filepath.Dir(file))
			fmt.Fprintf(p.Stdout, "Unit %s unchanged\n", u.Name)
			unitreport.ConcludeUnchanged(p)
			return nil
		}
		edited = bundle.Append(edited, files) // which stay as they are
		if err := replaceText(cmd.Context(), p, client, u, edited, api.Apply{Why: *why, AllowUnknown: *allow}, wait); err != nil {
			return fmt.Errorf("%w\nyour text is saved in %s", err, file)
		}
		return os.RemoveAll(filepath.Dir(file))
	}))
	return cmd
}

// editText returns a text as the user has edited it, and the file it is in.
func editText(ctx context.Context, p *cli.Program, name unit.Name, text []byte) (file string, edited []byte, err error) {
	dir, err := os.MkdirTemp("", "clusterctl-edit")
	if err != nil {
		return "", nil, err
	}
	file = filepath.Join(dir, string(name))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return file, nil, err
	}
	editor := cmp.Or(p.Getenv("VISUAL"), p.Getenv("EDITOR"))
	for _, name := range []string{"editor", "nano", "vi"} {
		if _, err := exec.LookPath(name); err == nil && editor == "" {
			editor = name
		}
	}
	if editor == "" {
		return file, nil, cli.UsageError("there is no editor; name one in EDITOR")
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", editor+` "$1"`, "sh", file) // it may have flags
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, escape.Bypass(p.Stdout), escape.Bypass(p.Stderr)
	if err := cmd.Run(); err != nil {
		return file, nil, fmt.Errorf("%s: %w; nothing was changed", editor, err)
	}
	edited, err = os.ReadFile(file)
	return file, edited, err
}

// replaceText gives a unit a new file, unless its file has changed since it was read.
func replaceText(ctx context.Context, p *cli.Program, client *api.Client, u api.Unit, text []byte, request api.Apply, wait *await.Flags) error {
	now, err := client.Unit(ctx, u.Name)
	if err != nil {
		return fmt.Errorf("edit: %w", err)
	}
	if now.Hash != u.Hash {
		return cli.Failure(api.ExitFailed, "edit %s: %s changed it meanwhile; your change was not saved", u.Name, cmp.Or(now.Who, "someone"))
	}
	hash := unit.HashOf(text)
	request.Files = map[unit.Hash][]byte{hash: text}
	request.Changes = []api.Change{{Name: u.Name, File: hash, Replace: true, Existing: true}}
	ineffective.Warn(ctx, p, client, []deploy.File{deploy.NewFile(u.Name, string(u.Name), text)}, []unit.Name{u.Name})
	verb, name := "submit", unit.Name("")
	switch u.Target {
	case api.TargetLaunched:
		verb, name = "start", u.Name
	case api.TargetLoaded:
		verb, name = "load", u.Name
	}
	return update.Apply(ctx, p, client, verb, request, []unit.Name{name}, nil, wait)
}
