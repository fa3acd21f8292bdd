package notifycmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

func newMute(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mute [NAME]",
		Short: "Send no messages to a receiver, or to any, for a time",
		Long: `Send no messages to a receiver, or to any, for a time. When the mute ends, one message names
the problems that still stand. Heartbeats and test messages are not muted.`,
		Example: "  clusterctl notify mute --for 2h\n  clusterctl notify mute phone --for 3d",
		Args:    counted(0, 1),
	}
	span := cmd.Flags().String("for", "1h", "how long, such as 30m, 2h or 3d; at most 30 days")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		lasts, ok := unit.ParseSpan(*span, time.Second)
		if !ok || lasts <= 0 {
			return cli.UsageError("notify mute: --for %q is not a length of time; write for example 30m, 2h or 3d", *span)
		}
		return mute(cmd, p, client, args, lasts)
	})
	return cmd
}

func newUnmute(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "unmute [NAME]",
		Short:   "End the mute of a receiver, or of all",
		Long:    "End the mute of a receiver, or of all. One message then names the problems that still stand.",
		Example: "  clusterctl notify unmute",
		Args:    counted(0, 1),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			return mute(cmd, p, client, args, 0)
		}),
	}
}

func mute(cmd *cobra.Command, p *cli.Program, client *api.Client, args []string, lasts time.Duration) error {
	request := monitorcalls.Mute{For: lasts}
	if len(args) > 0 {
		request.Name = args[0]
	}
	muted, err := rpc.Do(cmd.Context(), client, monitorcalls.MuteCall, request)
	if err != nil {
		return fmt.Errorf("notify %s: %w", cmd.Name(), err)
	}
	for _, name := range muted.Names {
		if muted.Until.IsZero() {
			p.Report.Changed(cli.Change{Kind: "receiver", Name: name, Action: "unmute"})
			fmt.Fprintf(p.Stdout, "Unmuted %s\n", name)
		} else {
			p.Report.Changed(cli.Change{
				Kind: "receiver", Name: name, Action: "mute", Details: muteDetails{Until: muted.Until},
			})
			fmt.Fprintf(p.Stdout, "Muted %s until %s\n", name, output.LocalTime(muted.Until, time.DateTime))
		}
	}
	return nil
}

type muteDetails struct {
	cli.Facts
	Until time.Time `json:"until"`
}
