package unitcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitfile"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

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

func NewVerify(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE|DIRECTORY|-...",
		Short: "Check unit files, without submitting them",
		Long: `Check unit files, without submitting them.

First they are checked as with submit. Then systemd-analyze verify checks them on a
machine of the cluster, unless --offline is given. A program or another unit that this
machine doesn't have is only a warning. The exit code is 2 if a file has an error.

With -, files come from standard input, as with submit.`,
		Example: `  clusterctl verify ./busybox.service
  clusterctl verify --offline units/*.service`,
	}
	offline := cmd.Flags().Bool("offline", false, "check locally, without the cluster")
	machine := cmd.Flags().String("machine", "", "machine whose systemd checks the files: id or host name (default: one that fits the unit)")
	output := cmd.Flags().StringP("output", "o", "", "json for scripts")
	stdin := unitfile.AddName(cmd)
	allow := unitfile.AddAllowUnknown(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.UsageError("verify: no file given; usage: %s", cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *output != "" && *output != "json":
			return cli.UsageError("verify: --output=%s is unknown; only json is", *output)
		case *offline && *machine != "":
			return cli.UsageError("verify: --offline asks no machine, and --machine names one; take one of them out")
		}
		if err := unitfile.CheckName("verify", *stdin, args); err != nil {
			return err
		}
		files, err := filesToVerify(p, args, *stdin)
		if err != nil {
			return err
		}
		results := make([]*verified, len(files))
		first := map[string]string{} // files, by their directory and unit
		for i, d := range files {
			results[i] = verifyAlone(d, *allow)
			place := filepath.Join(filepath.Dir(d.File), string(d.Name))
			if first[place] = cmp.Or(first[place], d.File); first[place] != d.File {
				results[i].add(finding{Text: fmt.Sprintf("%s: %s makes %s, too; keep one of them", d.File, first[place], d.Name)})
			}
		}
		if !*offline {
			client, err := p.Client()
			if err != nil {
				return err
			}
			for i, d := range files {
				if !results[i].OK && unitfile.IsForNewer(cmd.Context(), client, d) {
					results[i] = &verified{File: d.File, Unit: d.Name, OK: true}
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
		return showVerified(p, results, *output == "json")
	}
	return cmd
}

func filesToVerify(p *cli.Program, args []string, stdin string) ([]unitfile.Source, error) {
	paths, err := unitfile.InDirectories(p, "verify", args)
	if err != nil {
		return nil, err
	}
	var files []unitfile.Source
	for _, path := range paths {
		arg := path.Arg
		if arg == "-" {
			found, err := unitfile.ReadStream("verify", stdin, os.Stdin)
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
			continue
		}
		d, err := unitfile.Read("verify", arg)
		if err == nil && d.Local == nil {
			err = cli.UsageError("verify %s: %s; give the path of a unit file", arg, unitfile.Absence(arg))
		}
		if err != nil {
			return nil, err
		}
		files = append(files, d)
	}
	return files, nil
}

// verifyAlone makes our own checks.
func verifyAlone(d unitfile.Source, allowUnknown bool) *verified {
	v := &verified{File: d.File, Unit: d.Name, OK: true}
	if d.Origin.Differs {
		v.File = d.Arg // its file is the template's, which has a result of its own
	}
	for _, problem := range unitfile.ProblemsOf(d, allowUnknown) {
		v.add(finding{problem.Error(), problem.Warning})
	}
	if f, err := unit.Parse(string(d.Name), d.Local); err == nil {
		if warning, nameless := f.Nameless(d.Name); nameless {
			v.add(finding{v.File + ": " + warning, true})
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
			request.Files = append(request.Files, api.VerifyFile{Name: d.Name, File: d.Local})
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
func showVerified(p *cli.Program, results []*verified, asJSON bool) error {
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
		enc := json.NewEncoder(p.Stdout)
		enc.SetIndent("", "  ")
		if err := enc.Encode(results); err != nil {
			return err
		}
	}
	if bad {
		return cli.ExitStatus(api.ExitUsage)
	}
	return nil
}
