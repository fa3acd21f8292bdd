// Package manual has the manual's pages. It shows and searches them on a terminal, and writes the
// files that are installed with programs: their man pages, and completions for shells.
package manual

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// Command is a hidden command that writes a program's own pages and completions. Packages
// are made by it.
func Command() *cobra.Command {
	return &cobra.Command{
		Use:    "pages DIR",
		Short:  "Write manual pages and completions below DIR, such as /usr/share",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := write(cmd.Root(), args[0]); err != nil {
				return fmt.Errorf("pages: %w", err)
			}
			return nil
		},
	}
}

func write(root *cobra.Command, dir string) error {
	man := filepath.Join(dir, "man", "man1")
	if err := os.MkdirAll(man, 0o755); err != nil {
		return err
	}
	root.DisableAutoGenTag = true
	if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Manual: "clusterd", Source: "clusterd " + root.Version}, man); err != nil {
		return err
	}
	about := filepath.Join(dir, "man", "man7")
	if err := os.MkdirAll(about, 0o755); err != nil {
		return err
	}
	for _, topic := range topicsOf(allParts()) {
		if err := os.WriteFile(filepath.Join(about, "clusterd-"+topic+".7"), manualPage(topic), 0o644); err != nil {
			return err
		}
	}
	// nsrun's page is the topic on containers.
	if err := os.WriteFile(filepath.Join(man, "nsrun.1"), manualPage("containers"), 0o644); err != nil {
		return err
	}
	for name, generate := range map[string]func(string) error{
		"bash-completion/completions/" + root.Name():         func(to string) error { return root.GenBashCompletionFileV2(to, true) },
		"zsh/vendor-completions/_" + root.Name():             root.GenZshCompletionFile, // Debian's zsh reads only this one
		"zsh/site-functions/_" + root.Name():                 root.GenZshCompletionFile,
		"fish/vendor_completions.d/" + root.Name() + ".fish": func(to string) error { return root.GenFishCompletionFile(to, true) },
	} {
		to := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := generate(to); err != nil {
			return err
		}
	}
	return nil
}
