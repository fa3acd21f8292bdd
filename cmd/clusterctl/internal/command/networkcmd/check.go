package networkcmd

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newCheck(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check NAME",
		Short: "Probe the tunnel between each pair of an overlay network's machines",
		Long: fmt.Sprintf(`Have each machine of an overlay network probe its tunnel to the others. HANDSHAKE is the age of the
latest one, RTT the time of a round trip, and MTU the size of the largest packet that got through.
Problems follow, with their fixes. The exit code is 1 if there is one.

Of more than %[1]d machines, %[1]d are chosen at random, and each of them probes all others.`, overlay.AskedMax),
		Example: "  clusterctl network check shop\n  clusterctl network check shop --machine m2",
		Args:    oneNetwork(1),
	}
	flags := output.AddTableFlags(cmd, pairColumns, "from", "to", "handshake", "rtt", "mtu", "result")
	machine := cmd.Flags().String("machine", "", "probe only from this machine")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		call := rpc.At(overlay.CheckCall, string(networkOf(args[0])))
		if *machine != "" {
			call = rpc.With(call, "machine", *machine)
		}
		check, err := rpc.Do(cmd.Context(), client, call, api.None{})
		if err != nil {
			return fmt.Errorf("network check: %w", err)
		}
		if err := output.PrintList(p.Stdout, flags, pairColumns, check.Pairs, check); err != nil {
			return err
		}
		switch {
		case check.Machines < 2:
			p.Note("clusterctl: note: %s is on %s, so there is no pair to check", check.Network, output.Plural(check.Machines, "machine", "machines"))
		case check.Asked < check.Machines && *machine == "":
			p.Note("clusterctl: note: %d of %d machines were chosen to probe the others; name one with --machine", check.Asked, check.Machines)
		}
		return reportProblems(p, check, isTable(flags))
	})
	return cmd
}

// reportProblems prints each distinct problem if the output is for people, and fails if there is one.
func reportProblems(p *cli.Program, check overlay.Check, show bool) error {
	failed := 0
	var texts []overlay.Path
	from := map[overlay.Path][]string{}
	for _, pair := range check.Pairs {
		if pair.Problem == "" {
			continue
		}
		failed++
		text := overlay.Path{Problem: pair.Problem, Fix: pair.Fix}
		if from[text] == nil && show {
			texts = append(texts, text)
		}
		from[text] = append(from[text], output.HostOf(pair.From))
	}
	for _, text := range texts {
		printProblem(p.Stdout, "from "+phrase.SomeOf(cli.Unique(from[text], func(host string) string { return host }))+": "+text.Problem, text.Fix)
	}
	if failed > 0 {
		return cli.Failure(api.ExitFailed, "network check: %s: %d of %d checks found a problem", check.Network, failed, len(check.Pairs))
	}
	return nil
}

func pairColumns(bool) []output.Column[overlay.Pair] {
	known := func(is bool, text string) string {
		if !is {
			return ""
		}
		return text
	}
	return []output.Column[overlay.Pair]{
		{Name: "from", Cell: func(p overlay.Pair) string { return output.HostOf(p.From) }},
		{Name: "to", Cell: func(p overlay.Pair) string { return api.NameOfMachine(p.To, p.Hostname) }},
		{Name: "handshake", Cell: func(p overlay.Pair) string {
			return known(!p.Handshake.IsZero(), max(time.Since(p.Handshake), 0).Round(time.Second).String()+" ago")
		}},
		{Name: "rtt", Cell: func(p overlay.Pair) string {
			return known(p.RoundTrip > 0, fmt.Sprintf("%.2fms", p.RoundTrip.Seconds()*1000))
		}},
		{Name: "mtu", Cell: func(p overlay.Pair) string { return known(p.MTU > 0, strconv.Itoa(p.MTU)) }},
		{Name: "result", Cell: func(p overlay.Pair) string {
			switch {
			case p.Problem == "":
				return "ok"
			case p.To == "":
				return "not checked"
			case p.RoundTrip > 0:
				return "impaired"
			}
			return "failed"
		}},
	}
}
