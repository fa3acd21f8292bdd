package composecmd

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func (c *command) newConfig() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config [SERVICE...]",
		Short: "Print the merged compose file, with the values of its variables",
		Long: `Print the merged compose file, with the values of its variables, passwords included. No
cluster is asked. To see what the cluster would do with it: clusterctl compose up --dry-run`,
		Example: "  clusterctl compose config --services",
	}
	flags := cmd.Flags()
	format := flags.String("format", "yaml", "yaml or json")
	quiet := flags.BoolP("quiet", "q", false, "only check the syntax")
	file := flags.StringP("output", "o", "", "write to this file")
	lists := []string{"services", "volumes", "profiles", "images"}
	for _, list := range lists {
		flags.Bool(list, false, "print the names of the "+list)
	}
	ignore(cmd, "no-path-resolution")
	lack(cmd, "no-interpolate no-normalize no-consistency no-env-resolution environment variables networks models hash= resolve-image-digests lock-image-digests", "leave it out to print the whole file")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *format != "yaml" && *format != "json" {
			return cli.UsageError("compose config: --format %s is not a format; write yaml or json", *format)
		}
		c.given.Query = &compose.Query{Config: *format}
		pr, err := c.open(cmd, args...)
		if err != nil || *quiet {
			return err
		}
		text := pr.Config
		if i := slices.IndexFunc(lists, flags.Changed); i >= 0 {
			text = []byte(strings.Join(append(pr.list(lists[i]), ""), "\n"))
		}
		if *file != "" {
			return os.WriteFile(*file, text, 0o600)
		}
		_, err = c.p.Stdout.Write(text)
		return err
	}
	return cli.With(cli.PrintsData, cmd)
}

// list returns the sorted names of the services, volumes, profiles or images.
func (pr *project) list(kind string) []string {
	lists := map[string][]string{"services": pr.withDependencies(pr.chosen())}
	for _, name := range lists["services"] {
		s := pr.service(name)
		lists["volumes"] = append(lists["volumes"], s.Volumes...)
		lists["images"] = append(lists["images"], cmp.Or(s.Image, pr.name+"-"+name))
	}
	for _, s := range pr.Services {
		lists["profiles"] = append(lists["profiles"], s.Profiles...)
	}
	return slices.Compact(slices.Sorted(slices.Values(lists[kind])))
}
