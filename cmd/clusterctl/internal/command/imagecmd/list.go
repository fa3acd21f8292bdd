package imagecmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagepush"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func columns(full bool) []output.Column[api.Image] {
	join := output.Few
	if full {
		join = func(words []string) string { return cmp.Or(strings.Join(words, ","), "-") }
	}
	return []output.Column[api.Image]{
		{Name: "name", Cell: func(i api.Image) string { return i.Name }},
		{Name: "digest", Cell: func(i api.Image) string {
			if full {
				return cmp.Or(i.Digest, "-")
			}
			return fmt.Sprintf("%.19s", cmp.Or(i.Digest, "-"))
		}},
		{Name: "origin", Cell: func(i api.Image) string { return i.Origin }},
		{Name: "set", Cell: func(i api.Image) string { return cmp.Or(i.Set, "-") }},
		{Name: "size", Cell: func(i api.Image) string {
			if i.Bytes == 0 {
				return "-"
			}
			return phrase.Size(i.Bytes)
		}},
		{Name: "machines", Cell: func(i api.Image) string { return join(output.Map(i.Machines, describePlace)) }},
		{Name: "units", Cell: func(i api.Image) string {
			return join(output.Map(i.Units, func(name unit.Name) string { return string(name) }))
		}},
		{Name: "expires", Cell: func(i api.Image) string { return output.LocalTime(i.Expires, time.DateTime) }},
	}
}

func describePlace(m api.ImagePlace) string {
	switch name := output.HostOf(m.MachineName); {
	case m.Problem != "":
		return name + "(failing)"
	case !m.Has:
		return name + "(pulling)"
	default:
		return name
	}
}

func newList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the pushed images and those of units, with their machines",
		Long: `List the pushed images, those that are pulled ahead, and those of units on machines. EXPIRES is
when an image is removed unless a unit names it.`,
		Example: "  clusterctl image list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, columns, "name", "digest", "origin", "set", "size", "machines", "units", "expires")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := api.ImagesCall.Do(cmd.Context(), client, api.None{})
		if err != nil {
			return fmt.Errorf("image list: %w", err)
		}
		defer func() {
			for _, i := range list.Images {
				for _, m := range i.Machines {
					if m.Keeps && m.Problem != "" {
						p.Note("clusterctl: note: %s on %s: %s", i.Name, output.HostOf(m.MachineName), m.Problem)
					}
				}
			}
		}()
		return cli.PrintList(p, flags, columns, list.Images, list.Images, list.Stale)
	})
	return cmd
}

func newRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rm IMAGE...",
		Aliases: []string{"remove"},
		Short:   "Remove pushed images that no unit and no kept release names",
		Long:    "Remove pushed images that no unit and no kept release names, or end the keeping of an image\nthat was pulled ahead. NAME:TAG means all its digests, and NAME@DIGEST one; list --full shows whole digests.",
		Example: "  clusterctl image rm myapp:2\n  clusterctl image rm busybox",
		Args:    cli.ArgsAtLeast(1, "an image"),
	}
	set := cmd.Flags().String("set", "", "the application that the image belongs to")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		for _, name := range args {
			removed, err := api.RemoveImageCall.Do(cmd.Context(), client, api.ImageRemoval{Name: name, Set: *set})
			if err != nil {
				return fmt.Errorf("image rm %s: %w", name, err)
			}
			for _, i := range removed.Images {
				imagepush.Report(p, "remove", i, nil)
				fmt.Fprintf(p.Stdout, "Image %s removed\n", strings.TrimSpace(fmt.Sprintf("%s %.19s", i.Name, i.Digest)))
			}
		}
		return nil
	})
	return cmd
}
