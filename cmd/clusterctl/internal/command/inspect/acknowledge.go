package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// addAcknowledging gives status the flags that make its arguments the names of problems.
func addAcknowledging(p *cli.Program, cmd *cobra.Command) {
	flags := cmd.Flags()
	gives := flags.Bool("acknowledge", false, "say that the named problems are intended, so that they don't count")
	takesBack := flags.Bool("unacknowledge", false, "let the named problems count again")
	why := flags.StringP("message", "m", "", "the reason for --acknowledge, shown with the problem")
	show := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		switch {
		case !*gives && !*takesBack && *why == "":
			return show(cmd, names)
		case *gives == *takesBack, len(names) == 0:
			return cli.UsageError("status: give either --acknowledge or --unacknowledge, and the name of a problem")
		case slices.ContainsFunc([]string{"machine", "lines", "full"}, flags.Changed):
			return cli.UsageError("status: an acknowledgement shows no status; give only names and --message")
		}
		if err := checkFormat(cmd); err != nil {
			return err
		}
		if cli.WantsJSON(cmd) {
			p.BeginReport()
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		change := acknowledge
		if *takesBack {
			change = unacknowledge
		}
		if err := change(api.WithReason(cmd.Context(), *why), p, client, names); err != nil {
			return fmt.Errorf("status: %w", err)
		}
		return nil
	}
}

func acknowledge(ctx context.Context, p *cli.Program, client *api.Client, names []string) error {
	all, err := attention.Current(rpc.Do(ctx, client, attention.Call, api.None{}))
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(t attention.Problem) bool { return t.ID == "" })
	chosen, err := chooseProblems(all, names, "problem")
	if err != nil {
		return err
	}
	for _, t := range chosen {
		a := monitorcalls.Acknowledgement{
			Code: string(t.Code), Subject: t.Subject, About: t.About, Machine: t.Machine, Bad: t.Bad,
		}
		if err := rpc.Send(ctx, client, rpc.At(monitorcalls.AcknowledgeCall, string(t.ID)), a); err != nil {
			return err
		}
		p.Report.Changed(cli.Change{Kind: "problem", Name: string(t.ID), Action: "acknowledge"})
		fmt.Fprintln(p.Stdout, "Acknowledged:", problemLine(t))
	}
	return nil
}

func unacknowledge(ctx context.Context, p *cli.Program, client *api.Client, names []string) error {
	all, err := attention.Current(rpc.Do(ctx, client, attention.Call, api.None{}))
	if err != nil {
		return err
	}
	_, acknowledged := attention.Split(all)
	chosen, err := chooseProblems(acknowledged, names, "acknowledged problem")
	if err != nil {
		return err
	}
	for _, t := range chosen {
		if err := rpc.Send(ctx, client, rpc.At(monitorcalls.UnacknowledgeCall, string(t.ID)), api.None{}); err != nil {
			return err
		}
		p.Report.Changed(cli.Change{Kind: "problem", Name: string(t.ID), Action: "unacknowledge"})
		fmt.Fprintln(p.Stdout, "Counts again:", problemLine(t))
	}
	return nil
}

// chooseProblems returns the one problem of each name. A name that has several is refused: the user
// may not have seen them all.
func chooseProblems(all []attention.Problem, names []string, noun string) (chosen []attention.Problem, _ error) {
	idOf := func(t attention.Problem) string { return string(t.ID) }
	all = cli.Unique(all, idOf)
	for _, name := range names {
		var lines []string
		for _, t := range all {
			if isCalled(t, name) {
				chosen = append(chosen, t)
				lines = append(lines, fmt.Sprintf("  %s  %s", t.ID, problemLine(t)))
			}
		}
		if len(lines) == 0 {
			return nil, api.NotFound("no %s is about %q; give the name that it begins with, or its ID", noun, name)
		}
		if len(lines) > 1 {
			return nil, cli.UsageError("%s has %d problems; give the ID of one:\n%s", name, len(lines), strings.Join(lines, "\n"))
		}
	}
	return cli.Unique(chosen, idOf), nil
}

// isCalled also accepts a name without the word before it, such as rows for "volume rows".
func isCalled(t attention.Problem, name string) bool {
	words := strings.Fields(strings.ReplaceAll(t.About, ",", ""))
	names := append(words[min(1, len(words)):], t.About, string(t.ID), string(t.Unit))
	return name != "" && slices.Contains(names, name)
}

func problemLine(t attention.Problem) string {
	return strings.Map(phrase.Printable, t.About+" "+t.What)
}
