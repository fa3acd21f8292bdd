package notifycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// NewNotify builds the command notify.
func NewNotify(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:   "notify",
		Short: "Get a message when the cluster needs attention",
		Long: `Get a message by ntfy, Slack, Discord, mail or a webhook when clusterctl status finds a problem,
and another when the problem is over. See clusterctl help notifications.`,
		Example: "  clusterctl notify add phone ntfy://ntfy.example.org/my-topic\n  clusterctl notify list",
	})
	cmd.AddCommand(cli.With(cli.TakesReason, newAdd(p)), newTest(p), newList(p), cli.With(cli.TakesReason, newRemove(p)),
		cli.With(cli.TakesReason, newMute(p)), cli.With(cli.TakesReason, newUnmute(p)))
	return cmd
}

// counted wants from least to most arguments, of which the first is a name. Its errors repeat no
// argument, because any may be a URL.
func counted(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return cli.UsageError("%swrong number of arguments; write clusterctl notify %s", cli.ErrorPrefix(cmd), cmd.Use)
		}
		if len(args) > 0 {
			if err := monitorcalls.ValidateReceiverName(args[0]); err != nil {
				return cli.UsageError("%s%v", cli.ErrorPrefix(cmd), err)
			}
		}
		return nil
	}
}

func newAdd(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NAME URL",
		Short: "Add a receiver of notifications, or replace its URL",
		Long: `Add a receiver of notifications, or replace its URL. With - for URL it is read from standard
input, which keeps it out of the shell's history. The URL is stored encrypted, and no command
prints it. Only admins may change receivers.

  ntfy     ntfy://HOST/TOPIC, or ntfy://:TOKEN@HOST/TOPIC
  Slack    https://hooks.slack.com/services/T…/B…/TOKEN
  Discord  https://discord.com/api/webhooks/ID/TOKEN
  mail     smtp://USER:PASSWORD@HOST:587/?from=ADDRESS&to=ADDRESS
  webhook  any other https:// or http:// URL, which gets a POST with JSON

A cluster without a leader sends nothing. With --heartbeat the leader requests the URL once a
minute, so that an outside monitor can tell you when the requests stop.`,
		Example: `  clusterctl notify add phone ntfy://ntfy.example.org/my-topic
  clusterctl notify add mail 'smtp://mail.example.org/?from=cluster@example.org&to=me@example.org'
  clusterctl notify add team - < url.txt
  clusterctl notify add --heartbeat monitor https://monitor.example.org/ping/TOKEN`,
		Args: counted(2, 2),
	}
	heartbeat := cmd.Flags().Bool("heartbeat", false, "request the URL once a minute, and send it no messages")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		name := args[0]
		url, err := readURL(cmd.Context(), p, args[1])
		if err != nil {
			return fmt.Errorf("notify add %s: %w", name, err)
		}
		added, err := rpc.Do(cmd.Context(), client, rpc.At(monitorcalls.AddReceiverCall, name),
			monitorcalls.NewReceiver{URL: strings.TrimSpace(url), Heartbeat: *heartbeat})
		if err != nil {
			return fmt.Errorf("notify add %s: %w", name, err)
		}
		verb := "Added"
		action := "create"
		if added.Replaced {
			verb = "Replaced"
			action = "change"
		}
		p.Report.Changed(cli.Change{Kind: "receiver", Name: name, Action: action})
		fmt.Fprintf(p.Stdout, "%s receiver %s (%s); try it: clusterctl notify test %[2]s\n", verb, name, added.Kind)
		return nil
	})
	return cmd
}

func readURL(ctx context.Context, p *cli.Program, arg string) (string, error) {
	switch {
	case arg != "-":
		return arg, nil
	case output.IsTerminal(os.Stdin):
		typed, err := p.ReadPassword(ctx, "URL: ")
		return string(typed), err
	}
	// the server refuses one that is too long
	text, err := io.ReadAll(io.LimitReader(os.Stdin, 2*monitorcalls.URLBytesMax))
	return string(text), err
}

func newTest(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "test [NAME]",
		Short:   "Send a test message to a receiver, or to all",
		Long:    "Send a test message to a receiver, or to all, and say why it does not arrive. A heartbeat gets a ping.",
		Example: "  clusterctl notify test phone\n  clusterctl notify test",
		Args:    counted(0, 1),
	}
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, names []string) error {
		if len(names) == 0 {
			list, err := rpc.Do(cmd.Context(), client, monitorcalls.ListReceiversCall, api.None{})
			if err != nil {
				return fmt.Errorf("notify test: %w", err)
			}
			if names = output.Map(list.Receivers, func(r monitorcalls.Receiver) string { return r.Name }); len(names) == 0 {
				return api.NotFound("notify test: there is no receiver; add one: clusterctl notify add NAME URL")
			}
		}
		result := &testResult{Sent: []string{}}
		p.Report.Set(result)
		var errs []error
		for _, name := range names {
			if err := rpc.Send(cmd.Context(), client, rpc.At(monitorcalls.TestReceiverCall, name), api.None{}); err != nil {
				errs = append(errs, fmt.Errorf("notify test: %w", err))
			} else {
				result.Sent = append(result.Sent, name)
				fmt.Fprintf(p.Stdout, "Sent a test to %s\n", name)
			}
		}
		return errors.Join(errs...)
	})
	return cmd
}

func newRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rm NAME",
		Aliases: []string{"remove"},
		Short:   "Remove a receiver of notifications",
		Long:    "Remove a receiver of notifications. Messages that it has not got yet are dropped.",
		Example: "  clusterctl notify rm phone",
		Args:    counted(1, 1),
	}
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if err := rpc.Send(cmd.Context(), client, rpc.At(monitorcalls.RemoveReceiverCall, args[0]), api.None{}); err != nil {
			return fmt.Errorf("notify rm: %w", err)
		}
		p.Report.Changed(cli.Change{Kind: "receiver", Name: args[0], Action: "remove"})
		fmt.Fprintf(p.Stdout, "Removed receiver %s\n", args[0])
		return nil
	})
	return cmd
}

func columns(bool) []output.Column[monitorcalls.Receiver] {
	return []output.Column[monitorcalls.Receiver]{
		{Name: "name", Cell: func(r monitorcalls.Receiver) string { return r.Name }},
		{Name: "kind", Cell: func(r monitorcalls.Receiver) string { return r.Kind }},
		{Name: "sent", Cell: func(r monitorcalls.Receiver) string {
			if r.Sent.IsZero() {
				return ""
			}
			return output.LocalTime(r.Sent, time.DateTime)
		}},
		{Name: "state", Cell: func(r monitorcalls.Receiver) string {
			switch {
			case !r.MutedUntil.IsZero():
				return "muted until " + output.LocalTime(r.MutedUntil, time.DateTime)
			case r.Failure == "":
				return "ok"
			case r.FailingSince.IsZero():
				return "failing: " + r.Failure
			}
			return "failing since " + output.LocalTime(r.FailingSince, time.DateTime) + ": " + r.Failure
		}},
		{Name: "who", Cell: func(r monitorcalls.Receiver) string { return r.Who }},
	}
}

func newList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the receivers of notifications",
		Long:    "List the receivers of notifications, when each got its last message, and why one gets none.",
		Example: "  clusterctl notify list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, columns, "name", "kind", "sent", "state")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := rpc.Do(cmd.Context(), client, monitorcalls.ListReceiversCall, api.None{})
		if err != nil {
			return fmt.Errorf("notify list: %w", err)
		}
		return cli.PrintList(p, flags, columns, list.Receivers, list.Receivers, list.Stale)
	})
	return cmd
}

// testResult names the receivers that have accepted the test message.
type testResult struct {
	cli.Facts
	Sent []string `json:"sent"`
}
