package unitcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/imagevolumes"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// finding is one thing that verify has to say.
type finding struct {
	Text    string `json:"text"` // file:line: what; fix
	Warning bool   `json:"warning,omitempty"`
	Refused bool   `json:"refused,omitempty"` // the line is correct, but the cluster would refuse it
}

// verified is what verify found in one file.
type verified struct {
	File     string    `json:"file"`
	Unit     unit.Name `json:"unit"`
	OK       bool      `json:"ok"`
	Findings []finding `json:"findings,omitempty"`
}

func (v *verified) add(f finding) {
	v.OK = v.OK && f.Warning
	v.Findings = append(v.Findings, f)
}

// NewVerify builds the command verify.
func NewVerify(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE|DIRECTORY|-...",
		Short: "Check unit files, without submitting them",
		Long: `Check unit files, without submitting them.

First they are checked as with submit. Then systemd-analyze verify checks them on a
machine of the cluster, unless --offline is given. A program or another unit that this
machine doesn't have is only a warning. The exit code is 2 if a file has an error.

The exit code is 5 if the cluster would refuse a correct file: for a database's port without an
address, or for a protection that it ends, unless --unprotect names that. For a deployer, and
with --set, the same goes for each line that a deployer may not use: see clusterctl help grants.

A compose file has one result, whose findings name its keys.

With --as and --image, the files are checked as apply would send them.

With -, files come from standard input, as with submit.`,
		Example: `  clusterctl verify ./busybox.service
  clusterctl verify --offline units/*.service`,
	}
	offline := cmd.Flags().Bool("offline", false, "check locally, without the cluster")
	machine := cmd.Flags().String("machine", "", "machine whose systemd checks the files: id or host name (default: one that fits the unit)")
	format := cmd.Flags().StringP("output", "o", "", "json for scripts")
	set := cmd.Flags().String("set", "", "also check that a deployer of this application may apply the files")
	stdin := unitfile.AddName(cmd)
	allow := unitfile.AddAllowUnknown(cmd)
	env := unitfile.AddEnvironment(cmd)
	env.Compose.AddDeclarationsFlag(cmd)
	cmd.Args = cli.ArgsAtLeast(1, "no file given")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *format != "" && *format != "json":
			return cli.UsageError("verify: --output=%s is unknown; only json is", *format)
		case !*offline && cmd.Flags().Changed("declarations"):
			return cli.UsageError("verify: the cluster has its own declarations; take --declarations out, or add --offline")
		case *offline && *machine != "":
			return cli.UsageError("verify: --offline asks no machine, and --machine names one; take one of them out")
		}
		if err := unitfile.CheckName("verify", *stdin, args); err != nil {
			return err
		}
		if err := env.Check(p, cmd, *set, args); err != nil {
			return err
		}
		if env.Compose.IsFound() {
			env.Compose.Request.Confined = *set != ""
			if err := readToVerify(cmd.Context(), p, &env.Compose, *offline); err != nil {
				return err
			}
		}
		files, err := filesToVerify(p, env, args, *stdin)
		if err != nil {
			return err
		}
		if !*offline {
			files = coverToVerify(cmd.Context(), p, *set, files)
		}
		results := make([]*verified, len(files))
		first := map[string]string{} // files, by their directory and unit
		ruledOut := unitfile.OverlayProblems(files)
		for i, d := range files {
			results[i] = verifyAlone(d, *allow, ruledOut[i])
			place := filepath.Join(filepath.Dir(d.File), string(d.Name))
			if first[place] = cmp.Or(first[place], d.File); first[place] != d.File {
				results[i].add(finding{Text: fmt.Sprintf("%s: %s makes %s, too; keep one of them", d.File, first[place], d.Name)})
			}
		}
		verifyOrder(files, results)
		verifyEffects(cmd.Context(), p, *offline, files, results)
		verifyConfirm(files, results, env.Compose.IsFound() || areDirectories(args))
		if *offline && *set != "" {
			verifyConfinedAlone(files, results)
			p.Note("clusterctl: note: with --offline, it is not checked whether names, volumes, secrets and ports are those of the application")
		}
		if !*offline && (!env.Compose.IsFound() || len(env.Compose.Project.Errors) == 0) {
			request := api.VerifyRequest{Machine: registry.MachineID(*machine), AllowUnknown: *allow}
			if err := verifyInCluster(cmd.Context(), p, request, *set, env.Needs, files, results); err != nil {
				return err
			}
		}
		verifyAccess(cmd.Context(), p, *offline, env, files, results)
		if env.Compose.IsFound() {
			results = asProject(&env.Compose, results)
			if *format == "" && results[0].OK {
				env.Compose.PrintDecisions(p, p.Stderr)
			}
		}
		return showVerified(p, results, *format == "json")
	}
	return cmd
}

// verifyOrder adds the cycles in After= among the files to the first result.
func verifyOrder(sources []unitfile.Source, results []*verified) {
	warnings, err := deploy.Cycles(output.Map(sources, unitfile.Source.PlanFile))
	if err != nil {
		results[0].add(finding{Text: err.Error()})
	}
	for _, text := range warnings {
		results[0].add(finding{Text: text, Warning: true})
	}
}

// verifyInCluster adds what only the cluster and its machines can find.
func verifyInCluster(ctx context.Context, p *cli.Program, request api.VerifyRequest, set string, provided compose.Needs, files []unitfile.Source, results []*verified) error {
	client, err := p.Client()
	if err != nil {
		return err
	}
	for i, d := range files {
		if !results[i].OK && unit.Errors(unitfile.ProblemsOf(d, request.AllowUnknown)) != nil && unitfile.IsForNewer(ctx, client, d) {
			results[i] = &verified{File: d.File, Unit: d.Name, OK: true}
		}
	}
	if err := verifyConfined(ctx, client, set, provided, files, results); err != nil {
		return err
	}
	files, results = slices.Clip(files), slices.Clip(results)
	for _, n := range provided.Networks { // apply creates them, so they are not missing
		files, results = append(files, unitfile.Source{Name: n.Unit, Text: n.Text}), append(results, &verified{OK: true})
	}
	if err := verifyThere(ctx, client, request, files, results); err != nil {
		return err
	}
	if has, err := provision.ReadInventory(ctx, client); err == nil { // a viewer may not list secrets
		for _, s := range provided.Secrets {
			has.AssumeSecret(s.Name)
		}
		for i, d := range files {
			if slices.ContainsFunc(results[i].Findings, func(f finding) bool { return f.Refused }) {
				continue // the advice is for operators
			}
			for _, text := range has.Warnings(d) {
				results[i].add(finding{Text: text, Warning: true})
			}
		}
	}
	return nil
}

func filesToVerify(p *cli.Program, env *unitfile.Environment, args []string, stdin string) ([]unitfile.Source, error) {
	paths, _, err := env.List(p, "verify", args, nil)
	if err != nil {
		return nil, err
	}
	var files []unitfile.Source
	for _, path := range paths {
		found, err := path.ReadFiles("verify", stdin, "a unit file")
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}
	if files, _, err = unitfile.TakeBuilds(files); err != nil {
		return nil, err
	}
	return env.Change("verify", files)
}

// verifyAlone makes our own checks, and adds the problems that other files cause.
func verifyAlone(d unitfile.Source, allowUnknown bool, caused []unit.Problem) *verified {
	v := &verified{File: d.File, Unit: d.Name, OK: true}
	if d.Origin.Differs {
		v.File = d.Arg // its file is the template's, which has a result of its own
	}
	for _, problem := range slices.Concat(unitfile.ProblemsOf(d, allowUnknown), caused) {
		v.add(finding{Text: problem.Error(), Warning: problem.Warning})
	}
	if f, err := unit.Parse(string(d.Name), d.Text); err == nil {
		if warning, nameless := f.Nameless(d.Name); nameless {
			v.add(finding{Text: v.File + ": " + warning, Warning: true})
		}
	}
	return v
}

// verifyThere asks a machine's systemd to check the files that have passed so
// far, as many at once as have different names.
func verifyThere(ctx context.Context, client *api.Client, request api.VerifyRequest, files []unitfile.Source, results []*verified) error {
	var later []int
	at := map[unit.Name]int{}
	for i, d := range files {
		if _, taken := at[d.Name]; taken {
			later = append(later, i)
		} else if results[i].OK {
			at[d.Name] = i
			request.Files = append(request.Files, api.VerifyFile{Name: d.Name, File: d.Text})
		}
	}
	if len(at) == 0 {
		return nil
	}
	var said bytes.Buffer
	_, err := client.Verify(ctx, request, &said)
	switch {
	case err != nil && cli.ExitCode(err) == api.ExitUsage && len(at) > 1:
		// One of them has a problem that this program's checks don't find, maybe
		// because the cluster's machines have an older systemd.
		half := len(files) / 2
		request.Files = nil
		return errors.Join(verifyThere(ctx, client, request, files[:half], results[:half]),
			verifyThere(ctx, client, request, files[half:], results[half:]))
	case err != nil && cli.ExitCode(err) == api.ExitUsage:
		said.WriteString(err.Error())
	case err != nil && cli.ExitCode(err) == api.ExitNoAnswer:
		return fmt.Errorf("verify: %w\nto check without a cluster: clusterctl verify --offline", err)
	case err != nil:
		return fmt.Errorf("verify: %w", err)
	}
	for line := range strings.Lines(said.String()) {
		text, warning := strings.CutPrefix(strings.TrimSpace(line), "warning: ")
		for name, i := range at {
			rest, ok := strings.CutPrefix(text, string(name)+":")
			if ok || len(at) == 1 {
				if ok {
					text = files[i].LocateMessage(rest)
				}
				results[i].add(finding{Text: text, Warning: warning})
				break
			}
		}
	}
	request.Files = nil
	for _, i := range later {
		if err := verifyThere(ctx, client, request, files[i:i+1], results[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// showVerified prints the results, errors and warnings to stderr.
func showVerified(p *cli.Program, results []*verified, asJSON bool) error {
	exit := 0
	said := map[finding]bool{}
	for _, v := range results {
		for _, f := range v.Findings {
			if f.Refused {
				exit = cmp.Or(exit, api.ExitRefused)
			} else if !f.Warning {
				exit = api.ExitUsage
			}
		}
		if asJSON {
			continue
		}
		for _, f := range v.Findings {
			switch {
			case said[f]: // of a drop-in or another file that units share
			case f.Warning:
				p.Note("clusterctl: warning: %s", f.Text)
			default:
				fmt.Fprintf(p.Stderr, "clusterctl: %s\n", f.Text)
			}
			said[f] = true
		}
		if v.OK {
			fmt.Fprintf(p.Stdout, "%s: ok\n", v.File)
		}
	}
	if asJSON {
		if err := output.PrintJSON(p.Stdout, results); err != nil {
			return err
		}
	}
	if exit != 0 {
		return cli.ExitStatus(exit)
	}
	return nil
}

// coverToVerify is [imagevolumes.Cover] for verify, whose later calls report a cluster that does not answer.
func coverToVerify(ctx context.Context, p *cli.Program, set string, files []unitfile.Source) []unitfile.Source {
	client, err := p.Client()
	if err != nil {
		return files
	}
	covered, err := imagevolumes.Cover(ctx, imagevolumes.Cluster{Client: client, Set: set}, files)
	if err != nil {
		return files
	}
	return covered
}
