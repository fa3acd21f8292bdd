package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

// exampleCommand writes the configuration file that packages bring: all settings with
// their defaults, none in force.
func exampleCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "example", Short: "print a configuration file with all settings", Hidden: true, Args: usage(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			base := node.Defaults()
			_, err := io.WriteString(stdout, "# Settings of clusterd, each with its default. To change one, remove its # and run:\n"+
				"# clusterd --check-config && systemctl restart clusterd. This stops no unit.\n\n[Clusterd]\n")
			for _, s := range settings() {
				if err == nil {
					_, err = fmt.Fprintf(stdout, "# %s\n#%s=%s\n", s.help, s.key, s.get(&base))
				}
			}
			return err
		},
	}
}
