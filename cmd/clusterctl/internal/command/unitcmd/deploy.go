package unitcmd

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagevolumes"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/ineffective"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// NewSubmit builds the command submit.
func NewSubmit(p *cli.Program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "submit UNIT|FILE|DIRECTORY|-...",
		Short: "Give unit files to the cluster, without running them",
		Long: `Give unit files to the cluster, without running them.

Each file is checked first, also by the systemd of a machine that the unit may run on.
Lines that systemd would refuse, ignore or misread are errors, and then nothing changes.
A unit may run any program as any user, so whoever may submit units has root access to
the machines.

With -, files come from standard input, each after a line such as "# web.service", as
systemctl cat writes them. --name gives a single file its name.`,
		Example: `  clusterctl submit ./busybox.service
  clusterctl submit web@.service web@{1..9}
  clusterctl submit --replace ./busybox.service
  clusterctl submit --name web.service - <unit.txt`,
	}, "")
}

// NewLoad builds the command load.
func NewLoad(p *cli.Program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "load UNIT|FILE|DIRECTORY|-...",
		Short: "Place units on machines, without starting them; submits files first",
		Example: `  clusterctl load ./busybox.service
  clusterctl load 'web@*'`,
	}, "loaded")
}

// NewStart builds the command start.
func NewStart(p *cli.Program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "start UNIT|FILE|DIRECTORY|-...",
		Short: "Start units; submits files and places units first",
		Long: `Start units, and wait until they run or have failed. A program that doesn't report
its readiness is watched for its first 150 ms.

The command looks for a name in the cluster, then for a local file, then for a template
in the cluster, then for a local template.

Files may be podman's Quadlet files: web.container makes web.service, and pgdata.volume
makes pgdata-volume.service. For a directory, all its unit files are used. A unit that a
timer, socket, path, OnFailure= or OnSuccess= among them starts is not started directly,
and of a template, the instances that Instances= asks for are started.
With -, files come from standard input, as with submit.`,
		Example: `  clusterctl start ./busybox.service
  clusterctl start ./shop
  clusterctl start web@{1..9} --timeout 1m
  clusterctl start --replace ./busybox.service`,
	}, "launched")
}

// deployFlags are what submit, load and start have in common.
type deployFlags struct {
	replace, allowUnknown bool
	stdin                 string // what the file on standard input is called
}

// newDeploy completes the command of one of the verbs that take files. The
// target is the one the verb raises units to.
func newDeploy(p *cli.Program, cmd *cobra.Command, target string) *cobra.Command {
	replace := cmd.Flags().Bool("replace", false, "replace the cluster store's file with the local file; a running unit restarts, unless only [X-Cluster] differs")
	allow := unitfile.AddAllowUnknown(cmd)
	stdin := unitfile.AddName(cmd)
	why := cli.AddMessageFlag(cmd)
	dry := addPlan(cmd)
	var wait *await.Flags
	if target != "" {
		wait = await.AddFlags(cmd)
	}
	cmd.Args = cli.UnitArgs
	cmd.RunE = wait.Checked(cmd.Name(), func(cmd *cobra.Command, args []string) error {
		if err := unitfile.CheckName(cmd.Name(), *stdin, args); err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		flags := deployFlags{*replace, *allow, *stdin}
		sources, err := deployments(cmd.Context(), p, client, cmd.Name(), target, args, flags)
		if err != nil {
			return err
		}
		request, names, files, err := deployRequest(cmd.Context(), p, client, cmd.Name(), target, sources, flags)
		if err != nil {
			return err
		}
		upload, err := program.Plan(cmd.Context(), p, client, unitfile.ProgramsOf(sources), *dry)
		if err == nil {
			err = upload.Send(cmd.Context())
		}
		if err != nil {
			return fmt.Errorf("%s: %w", cmd.Name(), err)
		}
		defer upload.AwaitCopies(cmd.Context())
		request.Why = *why
		if *dry {
			return update.ShowPlan(cmd.Context(), p, client, cmd.Name(), request)
		}
		return update.Apply(cmd.Context(), p, client, cmd.Name(), request, names, files, wait)
	})
	return cmd
}

// deployRequest turns the units of the arguments into one request for all units, or an error that
// names all that is wrong with them. The names are those of its changes, empty for a
// unit that is submitted only. The files are the paths of those it sends.
func deployRequest(
	ctx context.Context, p *cli.Program, client *api.Client, verb, target string,
	deployments []unitfile.Source, flags deployFlags,
) (request api.Apply, names []unit.Name, files map[unit.Name]string, err error) {
	request = api.Apply{Files: map[unit.Hash][]byte{}, AllowUnknown: flags.allowUnknown}
	unitfile.WarnOfFiles(p, deployments, flags.allowUnknown)
	if target != "" {
		if deployments, err = withInstances(p, verb, deployments); err != nil {
			return request, nil, nil, err
		}
	}
	var asked []unit.Name
	for _, d := range deployments {
		names = append(names, d.Name)
		asked = append(asked, d.Name)
		if template, ok := d.Name.Template(); ok {
			asked = append(asked, template)
		}
	}
	found, err := cli.Lookup(ctx, client, asked)
	if err != nil {
		return request, nil, nil, fmt.Errorf("%s: %w", verb, err)
	}
	var errs []error
	var sent []deploy.File
	files = map[unit.Name]string{}
	byOthers := deploy.StartedByOthers(output.Map(deployments, func(d unitfile.Source) deploy.File { return deploy.NewFile(d.Name, d.File, d.Text) }))
	for i, d := range deployments {
		change, err := change(ctx, p, client, verb, d, found, flags)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if change.File != "" {
			d.Send(request.Files)
			files[d.Name] = d.File
		}
		if change.File != "" && !d.Implied {
			sent = append(sent, d.PlanFile())
		}
		change.Target = target
		if target != "" && (d.InDirectory && byOthers[d.Name] || d.Name.IsTemplate()) {
			change.Target, names[i] = "", ""
		}
		if verb == "load" && found[d.Name].Target == "launched" {
			change.Target = "" // a load never lowers the target
			p.Note("load %s: it is launched already; to stop it: clusterctl stop %s", d.Name, d.Name)
		}
		request.Changes = append(request.Changes, change)
	}
	ineffective.Warn(ctx, p, client, sent, namesOf(deployments))
	return request, names, files, cli.JoinDistinct(errs)
}

// deployments reads arguments and the local files they mean.
func deployments(ctx context.Context, p *cli.Program, client *api.Client, verb, target string, args []string, flags deployFlags) ([]unitfile.Source, error) {
	var all []unitfile.Source
	paths, _, err := unitfile.ListDirectories(p, verb, args, nil)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		arg := path.Arg
		if cli.IsGlob(arg) && !strings.Contains(arg, "/") {
			if flags.replace {
				return nil, cli.UsageError("%s %s: a pattern matches units of the cluster, and --replace takes files; name the units one by one", verb, arg)
			}
			units, err := cli.ResolveUnits(ctx, client, verb, []string{arg})
			if err != nil {
				return nil, err
			}
			for _, u := range units {
				all = append(all, unitfile.Source{Name: u.Name, Arg: string(u.Name)})
			}
			continue
		}
		if arg == "-" {
			found, err := unitfile.ReadStream(verb, flags.stdin, os.Stdin)
			if err != nil {
				return nil, err
			}
			for _, d := range found {
				if d.InDirectory = len(found) > 1; d.Name.IsTemplate() && target != "" && !d.InDirectory {
					return nil, templateAlone(verb, d.Name)
				}
				all = append(all, d)
			}
			continue
		}
		d, err := unitfile.Read(verb, arg)
		if err != nil {
			return nil, err
		}
		d.InDirectory = path.InDirectory
		if d.Name.IsTemplate() && target != "" && !d.InDirectory && (len(paths) == 1 || d.Text == nil) {
			return nil, templateAlone(verb, d.Name)
		}
		all = append(all, d)
	}
	all = unitfile.Tie(cli.Unique(all, func(d unitfile.Source) unit.Name { return d.Name }))
	if all, err = imagevolumes.Cover(ctx, imagevolumes.Cluster{Client: client}, all); err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	return all, nil
}

func templateAlone(verb string, name unit.Name) error {
	return cli.UsageError("%s %s: a template can't run; name an instance, such as %s", verb, name, name.InstanceOf("1"))
}

// change decides what is asked for one unit: its registry file, its local
// file, the template the registry has, the local template, whichever is first.
func change(ctx context.Context, p *cli.Program, client *api.Client, verb string, d unitfile.Source, found map[unit.Name]api.Unit, flags deployFlags) (api.Change, error) {
	change := api.Change{Name: d.Name}
	current, inRegistry := found[d.Name]
	inRegistry = inRegistry && current.Known && current.Target != "gone"
	change.NewImages = flags.replace && len(current.OldImages) > 0
	source := current
	takes := !inRegistry || current.Behind && !flags.replace && !deploy.Runs(current) // it takes its template's newest text
	if template, ok := d.Name.Template(); ok && takes && !unitfile.IsFileOf(d.File, d.Name) && !d.Origin.Differs {
		source = found[template] // the local file is a template's, and the registry may have its own
	}
	fromTemplate := !inRegistry && source.Known && source.Target != "gone"
	hasText := inRegistry || fromTemplate
	if d.Implied && !flags.replace && hasText {
		return change, nil // a local file that differs is reported once, for the template
	}
	if d.Text == nil {
		if !inRegistry && !fromTemplate {
			if info, err := os.Stat(d.Arg); err == nil && info.IsDir() {
				return change, api.NoSuchUnit.Errorf("%s %s: no unit of that name is in the cluster store; if you mean the directory: clusterctl %s ./%s", verb, d.Arg, verb, d.Arg)
			}
			return change, api.NoSuchUnit.Errorf("%s %s: neither in the cluster store nor a file here; give the path of its file: clusterctl %s PATH/%s", verb, d.Name, verb, d.Name)
		}
		change.Restart = flags.replace && inRegistry && current.Behind && current.Target == "launched" // with its template's newest text
		return change, nil
	}
	hash := unit.HashOf(d.Text)
	switch {
	case len(d.Unbundled) > 0: // that alone gives it a different text
		return change, unitfile.Check(d, flags.allowUnknown)
	case (inRegistry || fromTemplate) && source.Hash == hash:
		if inRegistry && current.Hash == hash && (flags.allowUnknown || len(d.Contents) > 0 || current.Broken != "") {
			change.File = hash // unknown keys may be allowed from now on; the files that come with it may have been lost
		}
		return change, nil // the same text
	case (inRegistry || fromTemplate) && !flags.replace:
		return change, differs(ctx, p, client, verb, d, source)
	}
	if err := unitfile.Check(d, flags.allowUnknown); err != nil && !unitfile.IsForNewer(ctx, client, d) {
		return change, err
	}
	change.File, change.Replace = hash, flags.replace
	return change, nil
}

// differs is the error for a local file that is not what the registry has.
func differs(ctx context.Context, p *cli.Program, client *api.Client, verb string, d unitfile.Source, source api.Unit) error {
	again := d.Arg
	if d.Stdin {
		again = "-"
	}
	text := fmt.Sprintf("%s %s: the file %s differs from the cluster store's %s; replace it with clusterctl %s --replace %s, or compare with clusterctl cat %s",
		verb, d.Name, d.File, source.Name, verb, again, source.Name)
	if old, err := client.File(ctx, source.Hash); err == nil {
		text += "\n" + strings.TrimSuffix(output.UnitDiff(ctx, client, old, d.Text, d.Contents), "\n")
	}
	return cli.Failure(api.ExitFailed, "%s", text)
}

func addPlan(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "show what would be done and which units would move, and change nothing")
}
