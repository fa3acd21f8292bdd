package unitcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api/deploy"
)

func NewMove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move UNIT MACHINE",
		Short: "Move a unit to a machine, once",
		Long: `Move a unit to a machine, and wait until it runs there. It starts there while it still
stops on the old machine. If the machine can't take the unit, nothing changes and the
reasons are printed.

The unit may move again later. To tie it to a machine, write MachineID= into its file.`,
		Example: "  clusterctl move web@3 m2",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return cli.UsageError("%sit takes a unit and a machine, and %s given; usage: %s", cli.ErrorPrefix(cmd), output.Plural(len(args), "word is", "words are"), cmd.UseLine())
			}
			return nil
		},
	}
	wait := await.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := wait.Check("move"); err != nil {
			return err
		}
		name, err := cli.ParseName(args[0])
		if err != nil {
			return fmt.Errorf("move: %w", err)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		to, err := cli.FindMachine(cmd.Context(), client, "move", args[1])
		if err != nil {
			return err
		}
		if err := cli.CheckIDPrefix("move", args[1], to); err != nil {
			return err
		}
		before, err := client.Unit(cmd.Context(), name)
		if err != nil {
			return fmt.Errorf("move: %w", err)
		}
		if s := before.On(to.ID); s != nil && before.Wish == nil && (s.Assigned == "loaded" || s.Assigned == "launched") && !before.Global {
			fmt.Fprintf(p.Stdout, "Unit %s is on %s already\n", name, deploy.Place(s, false))
			return nil
		}
		asked, err := client.Move(cmd.Context(), name, to.ID)
		if err != nil {
			return err
		}
		if wait.NoBlock {
			fmt.Fprintf(p.Stdout, "Triggered unit %s move\n", name)
			return nil
		}
		g := deploy.Goal{Verb: "move", Name: name, Generation: asked.Generation, To: to.ID, Revision: asked.Revision}
		return await.Wait(cmd.Context(), p, client, "move", []deploy.Goal{g}, wait.Timeout)
	}
	return cmd
}
