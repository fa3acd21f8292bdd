package composecmd

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// otherVerbs are those of docker compose that we lack, with what replaces them.
var otherVerbs = map[string]string{
	"attach":  "use clusterctl compose logs -f, or exec",
	"create":  "use clusterctl compose up -d",
	"events":  "use clusterctl events",
	"images":  "clusterctl compose ps shows them",
	"kill":    "use clusterctl kill --signal KILL $(clusterctl compose ps -q SERVICE)",
	"ls":      "use clusterctl list-sets",
	"pause":   "use clusterctl freeze $(clusterctl compose ps -q SERVICE)",
	"push":    "clusterctl compose build pushes into the cluster",
	"rm":      "use clusterctl compose down SERVICE",
	"stats":   "use clusterctl top",
	"top":     "use clusterctl status $(clusterctl compose ps -q SERVICE)",
	"unpause": "use clusterctl thaw $(clusterctl compose ps -q SERVICE)",
	"version": "use clusterctl version",
	"volumes": "use clusterctl volume list",
	"wait":    "use clusterctl wait, or clusterctl compose run",
	"watch":   "run clusterctl compose up -d after a change",
}

// addHints completes the command, once it has its verbs.
func (c *command) addHints(group *cobra.Command) {
	for _, verb := range group.Commands() {
		c.keepProjectFlags(verb)
		if strings.Contains(verb.Use, "SERVICE") {
			verb.ValidArgsFunction = c.completeServices
		}
	}
	group.Flags().SetInterspersed(false) // the flags of an unknown verb are not the mistake
	group.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 && otherVerbs[args[0]] != "" {
			c.p.Project = c.projectFlags()
			return cli.UsageError("compose: docker's %s is not supported; %s", args[0], otherVerbs[args[0]])
		}
		return nil
	}
	group.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			name := unknown.GetSpecifiedName()
			f := group.Flags().Lookup(name)
			if len(name) == 1 {
				f = group.Flags().ShorthandLookup(name)
			}
			if f != nil && !f.Hidden {
				return cli.UsageError("%s--%s stands before the command; write clusterctl compose --%[2]s VALUE %s", cli.ErrorPrefix(cmd), f.Name, cmd.Name())
			}
		}
		return c.p.FlagError(cmd, err)
	})
}

// keepProjectFlags gives a verb's hints the user's flags.
func (c *command) keepProjectFlags(verb *cobra.Command) {
	run := verb.RunE
	verb.RunE = func(cmd *cobra.Command, args []string) error {
		c.p.Project = c.projectFlags()
		return run(cmd, args)
	}
}

func (c *command) projectFlags() cli.ProjectFlags {
	typed := func(flag string, values ...string) (text string) {
		for _, value := range values {
			if value != "" {
				text += flag + " " + phrase.ShellWord(value) + " "
			}
		}
		return text
	}
	g := c.given
	return cli.ProjectFlags{
		Name:   typed("-p", g.Name),
		Others: typed("-f", g.Files...) + typed("--project-directory", g.Dir) + typed("--env-file", g.EnvFiles...) + typed("--profile", g.Profiles...),
	}
}

func (c *command) completeServices(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	pr, err := c.open(cmd)
	if err != nil || len(args) > 0 && !strings.Contains(cmd.Use, "SERVICE...") {
		return nil, cobra.ShellCompDirectiveNoFileComp // a shell has no place for errors
	}
	return slices.DeleteFunc(pr.serviceNames(), func(name string) bool { return !strings.HasPrefix(name, begun) }), cobra.ShellCompDirectiveNoFileComp
}
