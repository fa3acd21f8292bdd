package composecmd

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
)

func (c *command) newScale() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scale SERVICE=NUMBER...",
		Short: "Change how many replicas of services run",
		Long: `Change how many replicas of services run. It works as up -d --scale for these services, so it
also applies their other changes. The next up returns to the numbers in the file.`,
		Example: "  clusterctl compose scale web=2",
	}
	o := &upOptions{detach: true, interrupt: await.AddInterruptFlag(cmd)}
	cmd.Flags().BoolVar(&o.noDeps, "no-deps", false, "leave the services that these depend on as they are")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "print the plan, and exit with 8 if it has changes")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.UsageError("compose scale: no service is named; write for example web=2")
		}
		for _, arg := range args {
			if err := o.scale.Set(arg); err != nil {
				return cli.UsageError("compose scale: %v", err)
			}
		}
		pr, err := c.open(cmd, o.scale.services()...)
		if err != nil {
			return err
		}
		return c.bringUp(cmd.Context(), pr, o)
	}
	return cmd
}

// replicaCounts are by service. They are the value of the flag --scale.
type replicaCounts map[string]int

func (r *replicaCounts) Set(text string) error {
	service, number, _ := strings.Cut(text, "=")
	n, err := strconv.Atoi(number)
	if err != nil || n < 0 || service == "" {
		return fmt.Errorf("%q is not a service with a number; write for example web=2", text)
	}
	if *r == nil {
		*r = replicaCounts{}
	}
	(*r)[service] = n
	return nil
}

func (r *replicaCounts) String() string { return strings.Join(r.services(), ",") }

func (*replicaCounts) Type() string { return "SERVICE=NUMBER" }

func (r *replicaCounts) services() []string { return slices.Sorted(maps.Keys(*r)) }
