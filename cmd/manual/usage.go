package manual

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ShortenUsage leaves the root's persistent flags out of the help of its commands, where they would
// be longer than the rest. The help of a command that needs them ends with the hint instead.
func ShortenUsage(root *cobra.Command, hint string, needs func(*cobra.Command) bool) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd == root {
			return usage(cmd)
		}
		hide := func(hidden bool) {
			root.PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = hidden })
		}
		hide(true)
		defer hide(false)
		err := usage(cmd)
		if needs(cmd) {
			fmt.Fprintln(cmd.OutOrStderr(), "\n"+hint)
		}
		return err
	})
}
