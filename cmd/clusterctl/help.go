package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/manual"
	"github.com/clusterd/clusterd/registry/api"
)

func newHelp() *cobra.Command {
	help := &cobra.Command{
		Use:   "help [COMMAND|TOPIC|WORD]",
		Short: "Explain a command or a topic, or search the manual",
		Long: "Explain a command, or show a topic of the manual. For other words, the manual is searched.\n\n" +
			manual.Topics(),
		Example:           "  clusterctl help start\n  clusterctl help first-cluster\n  clusterctl help wildcard",
		ValidArgsFunction: completeHelp,
	}
	all := help.Flags().Bool("all", false, "list all commands, also on a terminal")
	help.RunE = func(_ *cobra.Command, args []string) error {
		root := help.Root()
		root.InitDefaultHelpFlag()
		root.InitDefaultVersionFlag()
		switch {
		case len(args) > 0:
			return showHelp(help, args)
		case *all:
			return printAllCommands(root)
		}
		return root.Help()
	}
	return help
}

// showHelp takes the first of these that the words name: a page, a command, a page's synonym. It
// searches the manual for other words. Pages come first, because messages cite them, and names such
// as grants and volumes are also aliases of commands.
func showHelp(help *cobra.Command, args []string) error {
	out := help.OutOrStdout()
	word := strings.TrimPrefix(strings.ToLower(strings.Join(args, "-")), "clusterd-") // as man calls the pages
	word = strings.ReplaceAll(word, " ", "-")
	if word == "topics" {
		_, err := io.WriteString(out, manual.Topics())
		return err
	}
	cmd, rest, err := help.Root().Find(args)
	beginsWithCommand := err == nil && cmd != help.Root()
	isCommand := beginsWithCommand && len(rest) == 0
	if found, err := manual.Show(out, word); found {
		if isCommand && err == nil {
			_, err = fmt.Fprintf(out, "\nFor the command: %s --help\n", cmd.CommandPath())
		}
		return err
	}
	topic := manual.TopicFor(word)
	if isCommand {
		return showCommand(cmd, topic)
	}
	if found, err := manual.Show(out, topic); found {
		return err
	}
	if found, err := manual.Search(out, word); found {
		return err
	}
	switch {
	case beginsWithCommand && cmd.HasSubCommands():
		return cli.UnknownCommand(cmd, rest)
	case beginsWithCommand:
		return showCommand(cmd, "")
	}
	unknown := unknownTopic(help.Root(), word, args)
	return fmt.Errorf("%w\nno page of the manual has that either; to list them: clusterctl help topics", unknown)
}

// showCommand prints a command's help, and names its topic if it has one.
func showCommand(cmd *cobra.Command, topic string) error {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	if err := cmd.Help(); err != nil || topic == "" {
		return err
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "\nIn the manual: clusterctl help %s\n", topic)
	return err
}

// unknownTopic says which topic or command was probably meant by args, which spell word.
func unknownTopic(root *cobra.Command, word string, args []string) error {
	meant := slices.DeleteFunc(manual.Names(), func(name string) bool { return word == "" || !cli.Mistyped(word, name) })
	if len(meant) == 0 {
		return cli.UnknownCommand(root, args)
	}
	meant = append(meant, cli.SimilarCommands(root, word)...)
	return cli.UsageError("no command or topic %q; did you mean %s?", strings.Join(args, " "), strings.Join(meant, " or "))
}

// completeHelp offers the commands below those that were typed and, as first word, the topics.
func completeHelp(help *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	var all []string
	if len(args) == 0 {
		all = manual.Completions(begun)
	}
	if cmd, rest, err := help.Root().Find(args); err == nil && len(rest) == 0 {
		for _, inner := range cmd.Commands() {
			isPage := len(args) == 0 && manual.Path(inner.Name()) != ""
			if inner.IsAvailableCommand() && strings.HasPrefix(inner.Name(), begun) && !isPage {
				all = append(all, inner.Name()+"\t"+inner.Short)
			}
		}
	}
	return all, cobra.ShellCompDirectiveNoFileComp
}

type errorsResult struct {
	cli.Facts
	Kinds []errorKind `json:"kinds"`
}

type errorKind struct {
	ID    api.ID `json:"id"`
	Exit  int    `json:"exit"`
	Means string `json:"means"`
	Next  string `json:"next"`
}

func newErrors(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "errors [ID...]",
		Short: "List the kinds of errors, what they mean and what to do",
		Long: `List the kinds of errors, what they mean and what to do. On a terminal an error begins with its
ID in brackets; answers of the API have it as error.id. IDs stay as they are.`,
		Example: "  clusterctl errors no-machine-fits",
		RunE: func(_ *cobra.Command, args []string) error {
			kinds := api.Kinds()
			for _, arg := range args {
				if !slices.ContainsFunc(kinds, func(k api.Kind) bool { return string(k.ID) == arg }) {
					return cli.Failure(api.ExitUnknown, "errors: no error has the ID %s; see clusterctl errors", arg)
				}
			}
			result := &errorsResult{}
			p.Answer(result)
			for _, k := range kinds {
				if len(args) == 0 || slices.Contains(args, string(k.ID)) {
					result.Kinds = append(result.Kinds, errorKind{ID: k.ID, Exit: k.Exit, Means: k.Means, Next: k.Do})
					fmt.Fprintf(p.Stdout, "%s, exit code %d: %s\n  next: %s\n", k.ID, k.Exit, k.Means, k.Do)
				}
			}
			return nil
		},
	}
}
