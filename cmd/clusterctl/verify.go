package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func addAllowUnknown(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("allow-unknown", false, "take sections, keys and lines of env files that systemd will ignore")
}

// problemsOf checks a local file by itself; problems are reported with the
// file's own path. The cluster's machines may know less than the newest
// systemd: that is for the API to find.
func problemsOf(d deployment, allowUnknown bool) []unit.Problem {
	return problemsFor(d, unit.CheckOptions{AllowUnknown: allowUnknown})
}

// isForNewer reports whether all problems of a file could be valid for a systemd newer
// than the newest known here, and the cluster has such a systemd: then that one
// decides.
func isForNewer(ctx context.Context, client *api.Client, d deployment) bool {
	if unit.Errors(problemsFor(d, unit.CheckOptions{Systemd: unit.Newest + 1})) != nil {
		return false
	}
	machines, err := client.MachinesUncounted(ctx)
	return err == nil && slices.ContainsFunc(machines.Machines, func(m api.Machine) bool {
		return registry.SystemdNumber(m.Facts[registry.FactSystemd]) > unit.Newest
	})
}

func problemsFor(d deployment, o unit.CheckOptions) []unit.Problem {
	if len(d.origin.Broken) > 0 {
		return d.origin.Broken // the joined text means something else than its files
	}
	var problems []unit.Problem
	f, err := unit.Parse(string(d.name), d.local)
	if err != nil {
		problems = syntaxProblems(err)
	} else {
		problems = d.withStay(container.Check(d.checkedAs(f), f, o))
	}
	for i, problem := range problems {
		problems[i].SyntaxError = d.locate(problem.SyntaxError)
	}
	return slices.Concat(problems, d.fileProblems(o.AllowUnknown))
}

// fileProblems are the problems that only clusterctl sees, since it has the local files.
func (d deployment) fileProblems(allowUnknown bool) []unit.Problem {
	problems := slices.Clone(d.flaws)
	for _, e := range d.ignored {
		if allowUnknown {
			e.What += ", so systemd ignores the line"
		} else {
			e.Fix += " (--allow-unknown accepts the line)"
		}
		problems = append(problems, unit.Problem{SyntaxError: e, Warning: allowUnknown})
	}
	return append(problems, d.warnings...)
}

// checkedAs is the name that tells what kind of unit a file is.
func (d deployment) checkedAs(f *unit.File) unit.Name {
	if base := filepath.Base(d.arg); container.IsQuadlet(base) {
		return unit.Name(base)
	} else if base = filepath.Base(d.file); container.IsQuadlet(base) && !container.Has(f) {
		return unit.Name(base)
	}
	return d.name
}

// syntaxProblems takes an error of unit.Parse apart.
func syntaxProblems(err error) []unit.Problem {
	var problems []unit.Problem
	for _, e := range separate(err) {
		var s *unit.SyntaxError
		if errors.As(e, &s) {
			problems = append(problems, unit.Problem{SyntaxError: *s})
		}
	}
	return problems
}

// check is the error for a local file that the cluster would refuse. Warnings
// come back from the API.
func check(d deployment, allowUnknown bool) error {
	err := unit.Errors(problemsOf(d, allowUnknown))
	if err == nil {
		return nil
	}
	if unit.Errors(problemsOf(d, true)) == nil {
		err = fmt.Errorf("%w\nif systemd is to ignore that: --allow-unknown", err)
	}
	return failure(api.ExitUsage, "%v", err)
}

// finding is one thing that verify has to say.
type finding struct {
	Text    string `json:"text"` // file:line: what; fix
	Warning bool   `json:"warning,omitempty"`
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

func newVerify(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE|DIRECTORY|-...",
		Short: "Say what is wrong with unit files, without submitting them",
		Long: `Check unit files, without submitting them.

First they are checked as with submit. Then systemd-analyze verify looks at them on a
machine of the cluster, unless --offline is given. A program or another unit that this
machine doesn't have is only a warning. The exit code is 2 if a file has an error.

With -, files come from standard input, as with submit.`,
		Example: `  clusterctl verify ./busybox.service
  clusterctl verify --offline units/*.service`,
	}
	offline := cmd.Flags().Bool("offline", false, "ask no machine, and no cluster")
	machine := cmd.Flags().String("machine", "", "whose systemd is asked: id or host name (default: one that the unit may come to)")
	output := cmd.Flags().StringP("output", "o", "", "json for scripts")
	stdin := addName(cmd)
	allow := addAllowUnknown(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usageError("verify: no file given; use it as: %s", cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *output != "" && *output != "json":
			return usageError("verify: --output=%s is unknown; only json is", *output)
		case *offline && *machine != "":
			return usageError("verify: --offline asks no machine, and --machine names one; take one of them out")
		}
		if err := checkName("verify", *stdin, args); err != nil {
			return err
		}
		files, err := p.filesToVerify(args, *stdin)
		if err != nil {
			return err
		}
		results := make([]*verified, len(files))
		first := map[string]string{} // files, by their directory and unit
		for i, d := range files {
			results[i] = verifyAlone(d, *allow)
			place := filepath.Join(filepath.Dir(d.file), string(d.name))
			if first[place] = cmp.Or(first[place], d.file); first[place] != d.file {
				results[i].add(finding{Text: fmt.Sprintf("%s: %s makes %s, too; keep one of them", d.file, first[place], d.name)})
			}
		}
		if !*offline {
			client, err := p.client()
			if err != nil {
				return err
			}
			defer client.Close()
			for i, d := range files {
				if !results[i].OK && isForNewer(cmd.Context(), client, d) {
					results[i] = &verified{File: d.file, Unit: d.name, OK: true}
				}
			}
			request := api.VerifyRequest{Machine: registry.MachineID(*machine), AllowUnknown: *allow}
			if err := verifyThere(cmd.Context(), client, request, files, results); err != nil {
				return err
			}
			if has, err := lookUpNeeds(cmd.Context(), client); err == nil { // an older cluster has neither
				for i, d := range files {
					for _, text := range has.of(d) {
						results[i].add(finding{text, true})
					}
				}
			}
		}
		return p.showVerified(results, *output == "json")
	}
	return cmd
}

func (p *program) filesToVerify(args []string, stdin string) ([]deployment, error) {
	paths, err := p.inDirectories("verify", args)
	if err != nil {
		return nil, err
	}
	var files []deployment
	for _, path := range paths {
		arg := path.arg
		if arg == "-" {
			found, err := readStream("verify", stdin, os.Stdin)
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
			continue
		}
		d, err := readDeployment("verify", arg)
		if err == nil && d.local == nil {
			err = usageError("verify %s: %s; give the path of a unit file", arg, absence(arg))
		}
		if err != nil {
			return nil, err
		}
		files = append(files, d)
	}
	return files, nil
}

// verifyAlone makes our own checks.
func verifyAlone(d deployment, allowUnknown bool) *verified {
	v := &verified{File: d.file, Unit: d.name, OK: true}
	if d.origin.Differs {
		v.File = d.arg // its file is the template's, which has a result of its own
	}
	for _, problem := range problemsOf(d, allowUnknown) {
		v.add(finding{problem.Error(), problem.Warning})
	}
	if f, err := unit.Parse(string(d.name), d.local); err == nil {
		if warning, nameless := f.Nameless(d.name); nameless {
			v.add(finding{v.File + ": " + warning, true})
		}
	}
	return v
}

// verifyThere asks a machine's systemd to check the files that have passed so
// far, as many at once as have different names.
func verifyThere(ctx context.Context, client *api.Client, request api.VerifyRequest, files []deployment, results []*verified) error {
	var later []int
	at := map[unit.Name]int{}
	for i, d := range files {
		if _, taken := at[d.name]; taken {
			later = append(later, i)
		} else if results[i].OK {
			at[d.name] = i
			request.Files = append(request.Files, api.VerifyFile{Name: d.name, File: d.local})
		}
	}
	if len(at) == 0 {
		return nil
	}
	var said bytes.Buffer
	_, err := client.Verify(ctx, request, &said)
	switch {
	case err != nil && exitCode(err) == api.ExitUsage && len(at) > 1:
		// One of them has a problem that this program's checks don't find, maybe
		// because the cluster's machines have an older systemd.
		half := len(files) / 2
		request.Files = nil
		return errors.Join(verifyThere(ctx, client, request, files[:half], results[:half]),
			verifyThere(ctx, client, request, files[half:], results[half:]))
	case err != nil && exitCode(err) == api.ExitUsage:
		said.WriteString(err.Error())
	case err != nil && exitCode(err) == api.ExitNoAnswer:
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
					text = files[i].locateMessage(rest)
				}
				results[i].add(finding{text, warning})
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
func (p *program) showVerified(results []*verified, asJSON bool) error {
	bad := false
	said := map[finding]bool{}
	for _, v := range results {
		bad = bad || !v.OK
		if asJSON {
			continue
		}
		for _, f := range v.Findings {
			switch {
			case said[f]: // of a drop-in or another file that units share
			case f.Warning:
				p.note("clusterctl: warning: %s", f.Text)
			default:
				fmt.Fprintf(p.stderr, "clusterctl: %s\n", f.Text)
			}
			said[f] = true
		}
		if v.OK {
			fmt.Fprintf(p.stdout, "%s: ok\n", v.File)
		}
	}
	if asJSON {
		enc := json.NewEncoder(p.stdout)
		enc.SetIndent("", "  ")
		if err := enc.Encode(results); err != nil {
			return err
		}
	}
	if bad {
		return exitStatus(api.ExitUsage)
	}
	return nil
}
