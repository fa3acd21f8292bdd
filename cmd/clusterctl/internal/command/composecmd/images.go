package composecmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagetags"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/workflow"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

func (c *command) newPull() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pull [SERVICE...]",
		Short: "Look up the newest images, for the next up",
		Long: `Look up which images the services' tags stand for now, and record them for the project.
No service changes until the next up, in which the machines download the images.`,
		Example: "  clusterctl compose pull",
	}
	quiet := cmd.Flags().BoolP("quiet", "q", false, "print only errors")
	deps := cmd.Flags().Bool("include-deps", false, "also pull for the services that these depend on")
	tolerant := cmd.Flags().Bool("ignore-pull-failures", false, "only warn of images that can't be pulled")
	unbuilt := cmd.Flags().Bool("ignore-buildable", false, "leave out all images that can be built")
	lack(cmd, "policy=", "pull always looks the tags up, and up pulls missing images")
	cmd.RunE = c.p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		set, builds, err := c.imagesOf(cmd, args, *deps, *unbuilt)
		if err != nil {
			return err
		}
		tags := imagetags.Of(set.Files)
		imagetags.Each(tags, func(t *imagetags.Tag) error {
			if t.IsFixed() || slices.ContainsFunc(builds, func(b *builder.Build) bool { return b.Makes(t.Name) }) {
				return nil
			}
			return t.LookUp(cmd.Context(), client, set.Name)
		})
		var errs []error
		for _, t := range tags {
			line := "skipped: it is built, pushed, or named by its digest"
			if t.Digest != "" {
				line, t.Err = fmt.Sprintf("pulled as %.19s", t.Digest), t.Record(cmd.Context(), client, set.Name)
			}
			if t.Digest != "" && t.Err == nil {
				c.p.Report.Changed(cli.Change{
					Kind: "image", Name: t.Name, Action: "pull", Details: pullDetails{Digest: t.Digest},
				})
			} else {
				c.p.Report.Unchanged()
			}
			switch {
			case t.Err != nil && *tolerant:
				c.p.WarnEach([]string{fmt.Sprintf("%s: pull %s: %v", t.Path, t.Name, t.Err)})
			case t.Err != nil:
				errs = append(errs, fmt.Errorf("%s: pull %s: %w", t.Path, t.Name, t.Err))
			case !*quiet:
				fmt.Fprintf(c.p.Stdout, "Image %s %s\n", t.Name, line)
			}
		}
		return errors.Join(errs...)
	})
	return cmd
}

func (c *command) newBuild() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "build [SERVICE...]",
		Short: "Build images, for the next up",
		Long: `Build the services' images on this computer, and push them into the cluster.
No service changes until the next up.`,
		Example: "  clusterctl compose build",
	}
	var o builder.Options
	cmd.Flags().BoolVar(&o.Pull, "pull", false, "take the newest base images")
	cmd.Flags().BoolVar(&o.NoCache, "no-cache", false, "use no layers of earlier builds")
	cmd.Flags().StringArrayVar(&o.Args, "build-arg", nil, "set a build argument, as NAME=VALUE; can be repeated")
	cmd.Flags().StringArrayVar(&o.SSH, "ssh", nil, "give the build your SSH agent with default, or a key with ID=PATH; can be repeated")
	cmd.Flags().BoolVarP(&o.Quiet, "quiet", "q", false, "hide the builder's progress")
	deps := cmd.Flags().Bool("with-dependencies", false, "also build for the services that these depend on")
	lack(cmd, "push builder= memory,m= print check provenance= sbom=", "build with docker itself, and then run clusterctl image push")
	cmd.RunE = c.p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		set, builds, err := c.imagesOf(cmd, args, *deps, true)
		if err != nil {
			return err
		}
		if len(builds) == 0 {
			c.p.Note("clusterctl: note: none of these services has an image to build")
		}
		for _, b := range builds {
			b.Options = o
		}
		return workflow.Build(cmd.Context(), c.p, client, set, builds)
	})
	return cmd
}

// imagesOf returns the units of some services, and the builds of their images. build is that of compose.Request.
func (c *command) imagesOf(cmd *cobra.Command, services []string, deps, build bool) (set deploy.Set, builds []*builder.Build, _ error) {
	pr, err := c.open(cmd, services...)
	if err != nil {
		return set, nil, err
	}
	if services = pr.chosen(); deps {
		services = pr.withDependencies(services)
	}
	files := unitfile.Compose{Request: pr.request}
	files.Request.Build = build
	if err := files.Read(cmd.Context()); err != nil {
		return set, nil, err
	}
	if len(files.Project.Errors) > 0 { // its warnings are for up
		return set, nil, files.Report(c.p)
	}
	sources, err := files.Sources()
	if err == nil {
		sources, builds, err = unitfile.TakeBuilds(sources)
	}
	chosen := map[string]bool{}
	for _, u := range files.Project.Units {
		chosen[u.File] = slices.Contains(services, u.Service)
	}
	set.Name = files.Project.Name
	for _, d := range sources {
		if chosen[d.Arg] {
			set.Files = append(set.Files, deploy.NewFile(d.Name, d.File, d.Text))
		}
	}
	tags := imagetags.Of(set.Files)
	return set, slices.DeleteFunc(builds, func(b *builder.Build) bool {
		return !slices.ContainsFunc(tags, func(t *imagetags.Tag) bool { return b.Makes(t.Name) })
	}), err
}
