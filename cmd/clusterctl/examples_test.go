package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// TestEveryHelpHasAnExample: at least one that runs this program, with flags that the command
// has.
func TestEveryHelpHasAnExample(t *testing.T) {
	root := newRoot(&cli.Program{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	var look func(cmd *cobra.Command)
	look = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			look(sub)
		}
		if cmd.Hidden || cmd.Deprecated != "" || strings.HasPrefix(cmd.CommandPath(), "clusterctl completion ") {
			return // a shell's completion has its own in the text, as cobra writes it
		}
		examples := 0
		for line := range strings.Lines(cmd.Example) {
			at := strings.Index(line, "clusterctl ")
			if at < 0 {
				continue
			}
			examples++
			if err := understood(strings.Fields(afterward.ReplaceAllString(line[at:], ""))[1:]); err != nil {
				t.Errorf("help of %s: %s: %v", cmd.CommandPath(), strings.TrimSpace(line), err)
			}
		}
		if examples == 0 {
			t.Errorf("help of %s has no example", cmd.CommandPath())
		}
	}
	look(root)
}
