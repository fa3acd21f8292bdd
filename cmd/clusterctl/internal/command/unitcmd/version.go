package unitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// versionNames is how a version is written, for the help of those commands that take one.
const versionNames = `Write a version after the unit's full name: web.service@3, web@1.service@3. The short
web@3 means version 3 of web.service. If there is also an instance web@3.service, the
command asks for the full name.`

// versioned is a unit that an argument names, or a version of it.
type versioned struct {
	name   unit.Name
	number uint64 // 0: no version is named
}

// cutVersion splits UNIT@NUMBER. It is certain that a version is meant when the unit's name
// has its suffix; without, it may be an instance of a template.
func cutVersion(arg string) (v versioned, certain, ok bool) {
	at := strings.LastIndexByte(arg, '@')
	if at <= 0 {
		return v, false, false
	}
	number, err := strconv.ParseUint(arg[at+1:], 10, 63)
	if err != nil {
		return v, false, false
	}
	base := arg[:at]
	name, err := unitdir.UnitOf(base)
	if err != nil {
		return v, false, false
	}
	return versioned{name, number}, string(name) == base || container.IsQuadlet(base), true
}

// versions reads arguments that are units or their versions; see versionNames.
func versions(ctx context.Context, client *api.Client, verb string, args []string) ([]versioned, error) {
	var asked []unit.Name
	for _, arg := range args {
		if cli.IsGlob(arg) {
			return nil, cli.UsageError("%s %s: a pattern can match several units; name one", verb, arg)
		}
		name, err := cli.ParseName(arg)
		if err != nil {
			return nil, cli.UsageError("%s: %v", verb, err)
		}
		asked = append(asked, name)
		if v, _, ok := cutVersion(arg); ok {
			asked = append(asked, v.name)
		}
	}
	found, err := cli.Lookup(ctx, client, asked)
	if err != nil {
		return nil, cli.Failure(api.ExitCode(err), "%s: %v", verb, err)
	}
	all := make([]versioned, len(args))
	var errs []error
	for i, arg := range args {
		all[i], err = chooseVersion(verb, arg, func(name unit.Name) bool { return found[name].Known })
		errs = append(errs, err)
	}
	return all, errors.Join(errs...)
}

// chooseVersion says what one argument means, by which units are known.
func chooseVersion(verb, arg string, known func(unit.Name) bool) (versioned, error) {
	whole, _ := cli.ParseName(arg)
	v, certain, ok := cutVersion(arg)
	switch {
	case !ok && known(whole):
		return versioned{name: whole}, nil
	case !ok:
		return versioned{}, cli.Failure(api.ExitUnknown, "%s", cli.NotInRegistry(verb, whole))
	case v.number == 0 && (certain || !known(whole)):
		return versioned{}, cli.UsageError("%s %s: versions are counted from 1; see clusterctl history %s", verb, arg, v.name)
	case certain && known(v.name):
		return v, nil
	case certain:
		return versioned{}, cli.Failure(api.ExitUnknown, "%s", cli.NotInRegistry(verb, v.name))
	case known(whole) && known(v.name):
		return versioned{}, cli.UsageError("%s %s: this can mean the unit %s or version %d of %s; write %s or %s@%d", verb, arg, whole, v.number, v.name, whole, v.name, v.number)
	case known(whole):
		return versioned{name: whole}, nil
	case known(v.name):
		return v, nil
	}
	return versioned{}, cli.Failure(api.ExitUnknown, "%s %s: neither the unit %s nor %s is in the cluster store; see clusterctl list-unit-files", verb, arg, whole, v.name)
}

// history asks for a unit's versions.
func history(ctx context.Context, client *api.Client, verb string, name unit.Name) (api.History, error) {
	h, err := client.History(ctx, name)
	if err == nil && len(h.Versions) == 0 {
		return h, cli.Failure(api.ExitUnknown, "%s %s: the cluster store doesn't have its file; submit it again", verb, name)
	}
	if err != nil {
		return h, fmt.Errorf("%s: %w", verb, err)
	}
	return h, nil
}

// findVersion is the version with a number.
func findVersion(verb string, h api.History, number uint64) (api.UnitVersion, error) {
	i := slices.IndexFunc(h.Versions, func(v api.UnitVersion) bool { return v.Number == number })
	if i >= 0 {
		return h.Versions[i], nil
	}
	first, last := h.Versions[len(h.Versions)-1].Number, h.Versions[0].Number
	has := fmt.Sprintf("versions %d to %d are kept", first, last)
	if first == last {
		has = fmt.Sprintf("it has only version %d", last)
	}
	return api.UnitVersion{}, cli.Failure(api.ExitUnknown, "%s %s: there is no version %d; %s", verb, h.Name, number, has)
}

// previousVersion is the version to go back to from the present one: the newest that differs, has
// proved good, and was not left by a rollback since. It is false when there is none.
func previousVersion(h api.History) (api.UnitVersion, bool) {
	present := h.Versions[0]
	unwanted := []api.UnitVersion{present}
	for _, v := range h.Versions[1:] {
		if v.Rejected {
			unwanted = append(unwanted, v)
		}
		isUnwanted := slices.ContainsFunc(unwanted, func(other api.UnitVersion) bool { return sameVersion(v, other) })
		if v.Failed == "" && !v.Unsettled && !isUnwanted {
			return v, true
		}
	}
	return api.UnitVersion{}, false
}

// sameVersion says that two versions of a unit are the same as far as is known: an image's
// digest is found only when a version runs.
func sameVersion(a, b api.UnitVersion) bool {
	for name, digest := range a.Images {
		if cmp.Or(b.Images[name], digest) != digest {
			return false
		}
	}
	for name, revision := range a.Secrets {
		if cmp.Or(b.Secrets[name], revision) != revision {
			return false
		}
	}
	return a.Hash == b.Hash
}

// NewHistory builds the command history.
func NewHistory(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history UNIT",
		Short: "List the versions of a unit: what changed, when, by whom and why",
		Long: `List the versions of a unit, the newest first. A version is the unit's text with the
files that come with it, the digests of its images and the revisions of its secrets.`,
		Example: `  clusterctl history web
  clusterctl diff web.service@3
  clusterctl rollback web 3
  clusterctl history --set shop`,
		Args: cli.OneUnit,
	}
	table := output.AddTableFlags(cmd, versionColumns, "version", "since", "who", "changed", "why")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		name, err := cli.ParseName(args[0])
		if err != nil {
			return cli.UsageError("history: %v", err)
		}
		h, err := history(cmd.Context(), client, "history", name)
		if err != nil {
			return err
		}
		return output.PrintList(p.Stdout, table, versionColumns, h.Versions, h)
	})
	appcmd.AddFlag(p, cmd, "list the releases of this application instead", 0, func(client *api.Client, set string, _ []uint64) error {
		return appcmd.History(cmd, p, client, set, *table)
	})
	return cmd
}

func versionColumns(full bool) []output.Column[api.UnitVersion] {
	return []output.Column[api.UnitVersion]{
		{Name: "version", Cell: func(v api.UnitVersion) string {
			text := fmt.Sprint(v.Number)
			switch {
			case v.Present:
				text += " (present)"
			case v.Failed != "":
				text += " (failed)"
			case v.Lost:
				text += " (lost)"
			}
			return text
		}},
		{Name: "since", Cell: func(v api.UnitVersion) string { return output.LocalTime(v.Since, time.DateTime) }},
		{Name: "who", Cell: func(v api.UnitVersion) string { return v.Who }},
		{Name: "changed", Cell: func(v api.UnitVersion) string { return strings.Join(v.Changed, ", ") }},
		{Name: "why", Cell: func(v api.UnitVersion) string { return v.Why }},
		{Name: "hash", Cell: func(v api.UnitVersion) string { return output.ShortHash(v.Hash, full) }},
		{Name: "images", Cell: func(v api.UnitVersion) string {
			pinned := func(name string) string { return name + "@" + shortDigest(v.Images[name], full) }
			return strings.Join(output.Map(sortedKeys(v.Images, nil), pinned), ", ")
		}},
	}
}

// shortDigest is enough of an image's digest to tell it from others, or with full all of it.
func shortDigest(digest string, full bool) string {
	const algorithm = "sha256:"
	if rest, ok := strings.CutPrefix(digest, algorithm); ok && !full {
		return algorithm + rest[:min(len(rest), 12)]
	}
	return digest
}

// NewDiff builds the command diff.
func NewDiff(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff UNIT[@VERSION] [UNIT[@VERSION]]",
		Short: "Show how two versions of a unit differ",
		Long: `Show how two versions of a unit differ: the text, the files that come with it, the
digests of its images, its secrets. If you name one version, it is compared with the
present one. If you name none, the present one is compared with the previous version.

With --set, the arguments are the numbers of up to two releases, in the same way.

` + versionNames,
		Example: `  clusterctl diff web
  clusterctl diff web.service@3
  clusterctl diff web.service@3 web.service@5
  clusterctl diff --set shop
  clusterctl diff --set shop 3 5`,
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
			p.Answer(diffResult{From: old.label(), To: new.label(), Diff: text})
			if text == "" {
				p.Note("%s and %s are the same", old.label(), new.label())
			}
			_, err = io.WriteString(p.Stdout, text)
			return err
		}),
	}
	appcmd.AddFlag(p, cmd, "compare releases of this application instead", 2, func(client *api.Client, set string, numbers []uint64) error {
		return appcmd.Diff(cmd.Context(), p, client, set, numbers)
	})
	return cmd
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
			v, err := findVersion("diff", h, a.number)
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
		out.WriteString(output.ProgramDiff(had, has))
		if err := compareFiles(ctx, client, &out, old, had, new, has); err != nil {
			return "", err
		}
	}
	for _, name := range sortedKeys(old.Images, new.Images) {
		if a, b := old.Images[name], new.Images[name]; a != b && a != "" && b != "" { // else it is not known
			fmt.Fprintf(&out, "image %s: %s, was %s\n", name, b, a)
		}
	}
	for _, name := range sortedKeys(old.Secrets, new.Secrets) {
		if a, b := old.Secrets[name], new.Secrets[name]; a != b && a != 0 && b != 0 {
			fmt.Fprintf(&out, "secret %s: revision %d, was %d\n", name, b, a)
		}
	}
	return out.String(), nil
}

// sortedKeys are the keys of two maps, sorted.
func sortedKeys[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func textOf(ctx context.Context, client *api.Client, v versionOf) ([]byte, []bundle.File, error) {
	if v.Lost {
		return nil, nil, cli.Failure(api.ExitFailed, "%s: its text is no longer in the cluster store", v.label())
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
	before, after := output.ByPath(had), output.ByPath(has)
	for _, path := range sortedKeys(before, after) {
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

// isText says whether a terminal can show it.
func isText(b []byte) bool { return utf8.Valid(b) && !slices.Contains(b, 0) }
