package remote

import (
	"context"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
)

// NewDialStdio is what ssh runs on the machine of an ssh:// endpoint.
func NewDialStdio(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     api.StdioCommand,
		Short:   "Connect standard input and output with clusterd's socket, for ssh:// endpoints",
		Example: "  clusterctl --endpoint ssh://root@m1 list-units    # runs it there",
		Hidden:  true,
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			conn, err := dialSocket(cmd.Context(), p)
			if err != nil {
				return err
			}
			connectStdio(p, conn)
			return nil
		},
	}
}

// dialSocket connects to the first socket that clusterctl would use here.
func dialSocket(ctx context.Context, p *cli.Program) (*net.UnixConn, error) {
	c, err := p.Resolve()
	if err != nil {
		return nil, err
	}
	err = cli.Failure(api.ExitUsage, "connect: clusterctl's configuration here names %s; an ssh:// endpoint needs a unix socket", c.Endpoint)
	for name := range strings.SplitSeq(c.Endpoint, ",") {
		path, isSocket := strings.CutPrefix(strings.TrimSpace(name), "unix://")
		if !isSocket {
			continue
		}
		conn, failed := new(net.Dialer).DialContext(ctx, "unix", path)
		if failed == nil {
			return conn.(*net.UnixConn), nil
		}
		err = api.Unreached("unix://"+path, failed)
	}
	return nil, err
}
