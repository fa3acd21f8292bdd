package accesscmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
)

func NewToken(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "token",
		Short:   "Make tokens that let machines join",
		Example: "  clusterctl token create",
	})
	create := &cobra.Command{
		Use:     "create",
		Short:   "Print a token that lets one machine join, or renew its expired certificate",
		Example: "  clusterctl token create",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	ttl := create.Flags().Duration("ttl", time.Hour, "how long the token can be used")
	create.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		reply, err := client.CreateToken(cmd.Context(), api.TokenRequest{TTL: *ttl})
		if err != nil {
			return fmt.Errorf("token create: %w", err)
		}
		fmt.Fprintln(p.Stdout, reply.Token)
		p.Note("valid for one machine until %s; on that machine, run: clusterd join TOKEN", reply.Expires.Local().Format(time.DateTime))
		return nil
	})
	cmd.AddCommand(cli.With(cli.TakesReason, create))
	return cmd
}
