package output

import (
	"context"
	"fmt"
	unidiff "github.com/rogpeppe/go-internal/diff"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Diff shows every line that was removed from a text or added to it, without context.
func Diff(old, new string) string {
	// Carriage returns are shown where they may be the only difference between two lines.
	lineEnd := "\n"
	if usesCRLF(old) != usesCRLF(new) || strings.ReplaceAll(old, "\r\n", "\n") == strings.ReplaceAll(new, "\r\n", "\n") {
		lineEnd = `\r` + "\n"
	}
	_, hunks, _ := strings.Cut(Unified("old", []byte(old), "new", []byte(new)), "\n@@")
	var out strings.Builder
	for line := range strings.Lines(hunks) {
		if line[0] == '-' || line[0] == '+' {
			out.WriteString(strings.Replace(line, "\r\n", lineEnd, 1))
		}
	}
	return out.String()
}

func usesCRLF(text string) bool { return strings.Contains(text, "\r\n") }

// isEmptyDirectory reports whether f is a directory with none of the files in it. A change of
// other directories shows in their files.
func isEmptyDirectory(f bundle.File, files []bundle.File) bool {
	return f.Hash == "" && !slices.ContainsFunc(files, func(other bundle.File) bool { return path.Dir(other.Path) == f.Path })
}

// Unified is the difference of two texts as diff -u shows it; nothing when they are equal.
func Unified(from string, old []byte, to string, new []byte) string {
	_, text, _ := strings.Cut(string(unidiff.Diff(from, old, to, new)), "\n") // the first line says "diff"
	return text
}

// UnitDiff shows in which lines a unit's text differs from an older one, and which
// of the files that come with it do. brought is what the newer one came with; the
// cluster has the rest.
func UnitDiff(ctx context.Context, client *api.Client, old, text []byte, brought map[unit.Hash][]byte) string {
	old, had := bundle.Cut(old)
	text, has := bundle.Cut(text)
	var out strings.Builder
	out.WriteString(Diff(string(old), string(text)))
	out.WriteString(ProgramDiff(had, has))
	had = slices.DeleteFunc(had, bundle.File.IsProgram)
	has = slices.DeleteFunc(has, bundle.File.IsProgram)
	before := ByPath(had)
	for _, f := range has {
		was, known := before[f.Path]
		delete(before, f.Path)
		switch {
		case !known && f.Hash != "":
			fmt.Fprintf(&out, "./%s is new\n", f.Path)
		case !known && isEmptyDirectory(f, has):
			fmt.Fprintf(&out, "./%s/ is new\n", f.Path)
		case known && was.Hash != f.Hash:
			fmt.Fprintf(&out, "./%s differs\n", f.Path)
			a, err := client.File(ctx, was.Hash)
			b, sent := brought[f.Hash]
			if !sent && err == nil {
				b, err = client.File(ctx, f.Hash)
			}
			if err == nil && len(a)+len(b) <= shownMax && utf8.Valid(a) && utf8.Valid(b) {
				out.WriteString(Diff(string(a), string(b)))
			}
		}
		if known && was.Mode != f.Mode {
			fmt.Fprintf(&out, "./%s has the mode %04o, not %04o\n", f.Path, f.Mode, was.Mode)
		}
	}
	for _, f := range had {
		if _, left := before[f.Path]; left && f.Hash != "" {
			fmt.Fprintf(&out, "./%s is gone\n", f.Path)
		} else if left && isEmptyDirectory(f, had) {
			fmt.Fprintf(&out, "./%s/ is gone\n", f.Path)
		}
	}
	return out.String()
}

// ProgramDiff says which of the programs among the files of two versions differ.
func ProgramDiff(had, has []bundle.File) string {
	find := func(files []bundle.File, path string) int {
		return slices.IndexFunc(files, func(f bundle.File) bool { return f.IsProgram() && f.Path == path })
	}
	describe := func(f bundle.File) string {
		if f.Arch == bundle.AnyArch {
			return f.ID()[:12]
		}
		return f.ID()[:12] + " for " + f.Arch
	}
	var out strings.Builder
	for _, f := range has {
		switch at := find(had, f.Path); {
		case !f.IsProgram():
		case at < 0:
			fmt.Fprintf(&out, "./%s is new (%s)\n", f.Path, describe(f))
		case had[at] != f:
			fmt.Fprintf(&out, "./%s differs (%s, was %s)\n", f.Path, describe(f), describe(had[at]))
		}
	}
	for _, f := range had {
		if f.IsProgram() && find(has, f.Path) < 0 {
			fmt.Fprintf(&out, "./%s is gone\n", f.Path)
		}
	}
	return out.String()
}

// shownMax is how many bytes a file that comes with a unit may have for its lines to be
// compared.
const shownMax = 16 << 10

// ByPath indexes the files that come with a unit, except programs.
func ByPath(files []bundle.File) map[string]bundle.File {
	all := map[string]bundle.File{}
	for _, f := range files {
		if !f.IsProgram() {
			all[f.Path] = f
		}
	}
	return all
}
