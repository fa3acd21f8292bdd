package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// deployment is one unit that submit, load or start is asked for.
type deployment struct {
	name  unit.Name
	arg   string // as the user gave it
	dir   string // where local files are looked for
	path  bool   // the argument was a path: a file must be there
	stdin bool   // it came from standard input
	local []byte // the unit's local file, or its template's; nil when there is none
	file  string // its path
	// origin tells which lines of local are from drop-ins.
	origin unitdir.Origin
	// contents are the contents of the files that come with local; stay is what can't come along.
	contents map[unit.Hash][]byte
	stay     []unit.Problem
	// flaws and warnings are about what only clusterctl sees: the files that local was made
	// from, and those that come with it. Each names its own file.
	flaws, warnings []unit.Problem
	// ignored are lines of env files that systemd ignores: errors, or warnings with --allow-unknown.
	ignored []unit.SyntaxError
	// inDirectory says that the user named the file's directory: units that another
	// unit starts are then not started.
	inDirectory bool
	// follows says that it is an instance which only takes its template's text.
	follows bool
	// text is local, parsed; nil where nobody has done that yet.
	text *parsedText
}

func newSubmit(p *program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "submit UNIT|FILE|DIRECTORY|-...",
		Short: "Give unit files to the cluster, without running them",
		Long: `Give unit files to the cluster, without running them.

Each file is checked first, also by the systemd of a machine that the unit may run on.
Lines that systemd would refuse, ignore or misread are errors, and then nothing changes.
A unit may run any program as any user, so whoever may submit units is as good as root
on the machines.

With -, files come from standard input, each after a line such as "# web.service", as
systemctl cat writes them. --name gives a single file its name.`,
		Example: `  clusterctl submit ./busybox.service
  clusterctl submit web@.service web@{1..9}
  clusterctl submit --replace ./busybox.service
  clusterctl submit --name web.service - <unit.txt`,
	}, "")
}

func newLoad(p *program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "load UNIT|FILE|DIRECTORY|-...",
		Short: "Place units on machines, without starting them; submits files first",
		Example: `  clusterctl load ./busybox.service
  clusterctl load 'web@*'`,
	}, "loaded")
}

func newStart(p *program) *cobra.Command {
	return newDeploy(p, &cobra.Command{
		Use:   "start UNIT|FILE|DIRECTORY|-...",
		Short: "Start units; submits files and places units first",
		Long: `Start units, and wait until they run or have failed.

The command looks for a name in the cluster, then for a local file, then for a template
in the cluster, then for a local template.

Files may be podman's Quadlet files: web.container makes web.service, and pgdata.volume
makes pgdata-volume.service. Of a directory all unit files are taken. A unit that a timer,
socket, path, OnFailure= or OnSuccess= among them starts is left to that one, and templates
are only submitted.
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
func newDeploy(p *program, cmd *cobra.Command, target string) *cobra.Command {
	replace := cmd.Flags().Bool("replace", false, "let a local file take the place of the registry's; a unit that runs restarts, unless only [X-Cluster] differs")
	allow := addAllowUnknown(cmd)
	stdin := addName(cmd)
	why := addWhy(cmd)
	dry := addPlan(cmd)
	var wait *waitFlags
	if target != "" {
		wait = addWaitFlags(cmd)
	}
	cmd.Args = unitArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := wait.check(cmd.Name()); err != nil {
			return err
		}
		if err := checkName(cmd.Name(), *stdin, args); err != nil {
			return err
		}
		client, err := p.client()
		if err != nil {
			return err
		}
		defer client.Close()
		request, names, files, err := p.deploy(cmd.Context(), client, cmd.Name(), target, args, deployFlags{*replace, *allow, *stdin})
		if err != nil {
			return err
		}
		request.Why = *why
		if *dry {
			return p.plan(cmd.Context(), client, cmd.Name(), request)
		}
		return p.apply(cmd.Context(), client, cmd.Name(), request, names, files, wait)
	}
	return cmd
}

// deploy turns arguments into one request for all units, or an error that
// names all that is wrong with them. The names are those of its changes, empty for a
// unit that is submitted only. The files are the paths of those it sends.
func (p *program) deploy(ctx context.Context, client *api.Client, verb, target string, args []string, flags deployFlags) (request api.Apply, names []unit.Name, files map[unit.Name]string, err error) {
	request = api.Apply{Files: map[unit.Hash][]byte{}, AllowUnknown: flags.allowUnknown}
	deployments, err := p.deployments(ctx, client, verb, target, args, flags)
	if err != nil {
		return request, nil, nil, err
	}
	p.warnOfFiles(deployments, flags.allowUnknown)
	var asked []unit.Name
	for _, d := range deployments {
		names = append(names, d.name)
		asked = append(asked, d.name)
		if template, ok := d.name.Template(); ok {
			asked = append(asked, template)
		}
	}
	found, err := lookup(ctx, client, asked)
	if err != nil {
		return request, nil, nil, fmt.Errorf("%s: %w", verb, err)
	}
	var errs distinctErrors
	files = map[unit.Name]string{}
	by := startedByOthers(deployments)
	for i, d := range deployments {
		change, err := p.change(ctx, client, verb, d, found, flags)
		if err != nil {
			errs.add(err)
			continue
		}
		if change.File != "" {
			d.send(request.Files)
			files[d.name] = d.file
		}
		change.Target = target
		if _, byOther := by[d.name]; target != "" && (d.inDirectory && byOther || d.name.IsTemplate()) {
			change.Target, names[i] = "", ""
		}
		if verb == "load" && found[d.name].Target == "launched" {
			change.Target = "" // a load never lowers the target
			p.note("load %s: it is launched already; to stop it: clusterctl stop %s", d.name, d.name)
		}
		request.Changes = append(request.Changes, change)
	}
	return request, names, files, errs.joined()
}

// deployments reads arguments and the local files they mean.
func (p *program) deployments(ctx context.Context, client *api.Client, verb, target string, args []string, flags deployFlags) ([]deployment, error) {
	var all []deployment
	seen := map[unit.Name]bool{}
	add := func(d deployment) {
		if !seen[d.name] {
			seen[d.name] = true
			all = append(all, d)
		}
	}
	paths, err := p.inDirectories(verb, args)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		arg := path.arg
		if isGlob(arg) && !strings.Contains(arg, "/") {
			if flags.replace {
				return nil, usageError("%s %s: a pattern means units of the cluster, and --replace takes files; name the units one by one", verb, arg)
			}
			units, err := known(ctx, client, verb, []string{arg})
			if err != nil {
				return nil, err
			}
			for _, u := range units {
				add(deployment{name: u.Name, arg: string(u.Name)})
			}
			continue
		}
		if arg == "-" {
			found, err := readStream(verb, flags.stdin, os.Stdin)
			if err != nil {
				return nil, err
			}
			for _, d := range found {
				if d.inDirectory = len(found) > 1; d.name.IsTemplate() && target != "" && !d.inDirectory {
					return nil, templateAlone(verb, d.name)
				}
				add(d)
			}
			continue
		}
		d, err := readDeployment(verb, arg)
		if err != nil {
			return nil, err
		}
		d.inDirectory = path.inDirectory
		if d.name.IsTemplate() && target != "" && !d.inDirectory && (len(paths) == 1 || d.local == nil) {
			return nil, templateAlone(verb, d.name)
		}
		add(d)
	}
	return all, nil
}

func templateAlone(verb string, name unit.Name) error {
	return usageError("%s %s: a template runs nowhere; name an instance, such as %s", verb, name, name.InstanceOf("1"))
}

// readDeployment reads one argument: a unit's name, or the path of a file.
func readDeployment(verb, arg string) (deployment, error) {
	d := deployment{arg: arg, dir: filepath.Dir(arg), path: strings.Contains(arg, "/")}
	if arg == "" {
		return d, usageError("%s: the name of a unit is empty; give one, such as web.service", verb)
	}
	name, err := unitOfFile(filepath.Base(arg))
	if err != nil {
		return d, usageError("%s: %v", verb, err)
	}
	d.name = name
	for _, candidate := range filesOf(name, filepath.Base(arg)) {
		d.file = filepath.Join(d.dir, candidate)
		if err = d.read(); err == nil {
			return d, nil
		}
		if !errors.Is(err, fs.ErrNotExist) && (d.path || !directoryClosed()) {
			return d, usageError("%s %s: %v", verb, name, err)
		}
	}
	if d.path && oddlyCalled(arg) {
		return d, usageError("%s %s: not the name of a unit file; such names end in .service, .container or another type of unit", verb, arg)
	}
	if _, err := os.Readlink(arg); d.path && err == nil {
		return d, usageError("%s %s: %s; repair the link, or delete it", verb, arg, absence(arg))
	}
	if d.path {
		return d, usageError("%s %s: %s%s; give the path of a unit file, or the unit's name, which has no /", verb, arg, absence(arg), d.lookedFor())
	}
	return d, nil
}

// directoryClosed says that the user may not look for files in the current directory, as
// after su in root's home. Unit names then refer to the registry's units.
func directoryClosed() bool {
	_, err := os.Stat(".")
	return errors.Is(err, fs.ErrPermission)
}

// lookedFor names the file that stood for an argument without a suffix.
func (d deployment) lookedFor() string {
	if base := filepath.Base(d.arg); base == string(d.name) || container.IsQuadlet(base) {
		return ""
	}
	return " as " + filepath.Join(d.dir, string(d.name))
}

// change decides what is asked for one unit: its registry file, its local
// file, the template the registry has, the local template, whichever is first.
func (p *program) change(ctx context.Context, client *api.Client, verb string, d deployment, found map[unit.Name]api.Unit, flags deployFlags) (api.Change, error) {
	change := api.Change{Name: d.name}
	current, inRegistry := found[d.name]
	inRegistry = inRegistry && current.Known && current.Target != "gone"
	source := current
	takes := !inRegistry || current.Behind && !flags.replace && !runs(current) // it takes its template's newest text
	if template, ok := d.name.Template(); ok && takes && !isFileOf(d.file, d.name) && !d.origin.Differs {
		source = found[template] // the local file is a template's, and the registry may have its own
	}
	fromTemplate := !inRegistry && source.Known && source.Target != "gone"
	if d.local == nil {
		if !inRegistry && !fromTemplate {
			if info, err := os.Stat(d.arg); err == nil && info.IsDir() {
				return change, api.NoSuchUnit.Errorf("%s %s: no unit of that name is in the registry; if you mean the directory: clusterctl %s ./%s", verb, d.arg, verb, d.arg)
			}
			return change, api.NoSuchUnit.Errorf("%s %s: neither in the registry nor a file here; give the path of its file: clusterctl %s PATH/%s", verb, d.name, verb, d.name)
		}
		change.Restart = flags.replace && inRegistry && current.Behind && current.Target == "launched" // with its template's newest text
		return change, nil
	}
	hash := unit.HashOf(d.local)
	switch {
	case len(d.stay) > 0: // that alone gives it a different text
		return change, check(d, flags.allowUnknown)
	case (inRegistry || fromTemplate) && source.Hash == hash:
		if inRegistry && current.Hash == hash && (flags.allowUnknown || len(d.contents) > 0) {
			change.File = hash // unknown keys may be allowed from now on; the files that come with it may have been lost
		}
		return change, nil // the same text
	case (inRegistry || fromTemplate) && !flags.replace:
		return change, p.differs(ctx, client, verb, d, source)
	}
	if err := check(d, flags.allowUnknown); err != nil && !isForNewer(ctx, client, d) {
		return change, err
	}
	change.File, change.Replace = hash, flags.replace
	return change, nil
}

// differs is the error for a local file that is not what the registry has.
func (p *program) differs(ctx context.Context, client *api.Client, verb string, d deployment, source api.Unit) error {
	again := d.arg
	if d.stdin {
		again = "-"
	}
	text := fmt.Sprintf("%s %s: the file %s is not what the registry has as %s; go on with clusterctl %s --replace %s, or look with clusterctl cat %s",
		verb, d.name, d.file, source.Name, verb, again, source.Name)
	if old, err := client.File(ctx, source.Hash); err == nil {
		text += "\n" + strings.TrimSuffix(differences(ctx, client, old, d.local, d.contents), "\n")
	}
	return failure(api.ExitFailed, "%s", text)
}
