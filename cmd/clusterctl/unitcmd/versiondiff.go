package unitcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func NewDiff(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "diff UNIT[@VERSION] [UNIT[@VERSION]]",
		Short: "Show how two versions of a unit differ",
		Long: `Show how two versions of a unit differ: the text, the files that come with it, the
digests of its images, its secrets. If you name one version, it is compared with the
present one. If you name none, the present one is compared with the previous version.

` + versionNames,
		Example: `  clusterctl diff web
  clusterctl diff web.service@3
  clusterctl diff web.service@3 web.service@5`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 2 {
				return cli.UsageError("%s%d versions given; it compares two", cli.ErrorPrefix(cmd), len(args))
			}
			return cli.UnitArgs(cmd, args)
		},
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			asked, err := versions(cmd.Context(), client, "diff", args)
			if err != nil {
				return err
			}
			old, new, err := toCompare(cmd.Context(), client, asked)
			if err != nil {
				return err
			}
			text, err := compareVersions(cmd.Context(), client, old, new)
			if err != nil {
				return fmt.Errorf("diff: %w", err)
			}
			if text == "" {
				p.Note("%s and %s are the same", old.label(), new.label())
			}
			_, err = io.WriteString(p.Stdout, text)
			return err
		}),
	}
}

// versionOf is a version and whose it is.
type versionOf struct {
	unit unit.Name
	api.UnitVersion
}

func (v versionOf) label() string { return fmt.Sprintf("%s@%d", v.unit, v.Number) }

// toCompare are the two versions that the arguments of diff mean, the older first unless
// the user wants them otherwise.
func toCompare(ctx context.Context, client *api.Client, asked []versioned) (old, new versionOf, err error) {
	var sides []versionOf
	for _, a := range asked {
		h, err := history(ctx, client, "diff", a.name)
		if err != nil {
			return old, new, err
		}
		present := versionOf{a.name, h.Versions[0]}
		switch {
		case a.number > 0:
			v, err := pick("diff", h, a.number)
			if err != nil {
				return old, new, err
			}
			sides = append(sides, versionOf{a.name, v})
		case len(asked) == 1 && len(h.Versions) == 1:
			return old, new, cli.Failure(api.ExitFailed, "diff %s: there is only version %d; nothing to compare it with", a.name, present.Number)
		case len(asked) == 1:
			sides = append(sides, versionOf{a.name, h.Versions[1]})
		default:
			sides = append(sides, present)
		}
		if len(asked) == 1 {
			sides = append(sides, present)
		}
	}
	return sides[0], sides[1], nil
}

// compareVersions says in what two versions differ, for people; nothing when they don't.
func compareVersions(ctx context.Context, client *api.Client, old, new versionOf) (string, error) {
	var out strings.Builder
	if old.Hash != new.Hash {
		a, had, err := textOf(ctx, client, old)
		if err != nil {
			return "", err
		}
		b, has, err := textOf(ctx, client, new)
		if err != nil {
			return "", err
		}
		out.WriteString(output.Unified(old.label(), a, new.label(), b))
		if err := compareFiles(ctx, client, &out, old, had, new, has); err != nil {
			return "", err
		}
	}
	for _, name := range both(old.Images, new.Images) {
		if a, b := old.Images[name], new.Images[name]; a != b && a != "" && b != "" { // else it is not known
			fmt.Fprintf(&out, "image %s: %s, was %s\n", name, b, a)
		}
	}
	for _, name := range both(old.Secrets, new.Secrets) {
		if a, b := old.Secrets[name], new.Secrets[name]; a != b && a != 0 && b != 0 {
			fmt.Fprintf(&out, "secret %s: revision %d, was %d\n", name, b, a)
		}
	}
	return out.String(), nil
}

// both are the keys of two maps, sorted.
func both[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func textOf(ctx context.Context, client *api.Client, v versionOf) ([]byte, []bundle.File, error) {
	if v.Lost {
		return nil, nil, cli.Failure(api.ExitFailed, "%s: its text is no longer in the registry: an older clusterd deleted it", v.label())
	}
	text, err := client.File(ctx, v.Hash)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", v.label(), err)
	}
	text, files := bundle.Cut(text)
	return text, files, nil
}

// compareFiles adds what differs in the files that come with two versions.
func compareFiles(ctx context.Context, client *api.Client, out *strings.Builder, old versionOf, had []bundle.File, new versionOf, has []bundle.File) error {
	before, after := byPath(had), byPath(has)
	for _, path := range both(before, after) {
		a, b := before[path], after[path]
		if a.Hash == "" && b.Hash == "" {
			continue // directories
		}
		if a.Hash != "" && b.Hash != "" && a.Mode != b.Mode {
			fmt.Fprintf(out, "./%s: mode %04o, was %04o\n", path, b.Mode, a.Mode)
		}
		if a.Hash == b.Hash {
			continue
		}
		var contents [2][]byte
		for i, h := range []unit.Hash{a.Hash, b.Hash} {
			if h == "" {
				continue
			}
			var err error
			if contents[i], err = client.File(ctx, h); err != nil {
				return fmt.Errorf("./%s: %w", path, err)
			}
		}
		if isText(contents[0]) && isText(contents[1]) {
			from, to := old.label()+"/"+path, new.label()+"/"+path
			if a.Hash == "" {
				from = "/dev/null"
			}
			if b.Hash == "" {
				to = "/dev/null"
			}
			if text := output.Unified(from, contents[0], to, contents[1]); text != "" {
				out.WriteString(text)
				continue
			}
		}
		switch {
		case a.Hash == "":
			fmt.Fprintf(out, "./%s is new (%d bytes)\n", path, len(contents[1]))
		case b.Hash == "":
			fmt.Fprintf(out, "./%s is gone\n", path)
		default:
			fmt.Fprintf(out, "./%s differs (%d bytes, was %d); it is not text\n", path, len(contents[1]), len(contents[0]))
		}
	}
	return nil
}

func byPath(files []bundle.File) map[string]bundle.File {
	all := map[string]bundle.File{}
	for _, f := range files {
		all[f.Path] = f
	}
	return all
}

// isText says whether a terminal can show it.
func isText(b []byte) bool { return utf8.Valid(b) && !slices.Contains(b, 0) }
