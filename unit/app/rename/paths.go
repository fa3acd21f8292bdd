package rename

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/bundle"
)

// managedDirectory renames a word of StateDirectory= or its kin: DIRECTORY[:LINK[:FLAGS]].
func (r *renamer) managedDirectory(word string) string {
	parts := strings.SplitN(word, ":", 3)
	tree, specifier := unit.ManagedTree(r.Key)
	for i, dir := range parts[:min(len(parts), 2)] {
		if dir == "" {
			continue
		}
		short := r.fixed(dir)
		parts[i] = scope.Name(r.set, short)
		// Of shop/%i, other lines may name shop alone.
		top, _, _ := strings.Cut(short, "/")
		written, _, _ := strings.Cut(dir, "/")
		for _, before := range []string{tree, specifier} {
			r.managed[before+top] = before + scope.Name(r.set, top)
			if written != top && !strings.HasPrefix(written, "%") { // data-%N is not what it would become by itself
				r.managed[before+written] = before + scope.Name(r.set, top)
			}
		}
		if !slices.Contains(r.ownsPaths, tree+top) {
			r.ownsPaths = append(r.ownsPaths, tree+top)
		}
	}
	return strings.Join(parts, ":")
}

// clusterResolv is the resolv.conf that the manual has plain services bind, to find units by name.
const clusterResolv = "/run/clusterd/resolv.conf"

// bind renames a word of BindPaths=. The machine binds the set's own resolv.conf, and of two
// mounts at one place systemd keeps either.
func (r *renamer) bind(word string) string {
	parts := strings.Split(strings.TrimPrefix(word, "-"), ":")
	switch {
	case parts[min(1, len(parts)-1)] != "/etc/resolv.conf" || r.runsContainer:
		return r.paths(word)
	case parts[0] != clusterResolv:
		r.fail("with another resolv.conf the service would not find the application's own units by name", "take "+word+" out")
	}
	return strings.Replace(word, clusterResolv, path.Join(path.Dir(clusterResolv), scope.ResolvDir, r.set), 1)
}

// paths makes the paths of the machine in a text follow the renamed directories and credentials.
func (r *renamer) paths(text string) string {
	if !strings.Contains(text, "/") {
		return text
	}
	for _, old := range slices.Sorted(maps.Keys(r.managed)) {
		text = replacePath(text, old, r.managed[old])
	}
	for _, short := range slices.Sorted(maps.Keys(r.secrets)) {
		for _, dir := range []string{"%d/", "$CREDENTIALS_DIRECTORY/", "${CREDENTIALS_DIRECTORY}/"} {
			text = replacePath(text, dir+short, dir+scope.Name(r.set, short))
		}
	}
	return text
}

// replacePath replaces a path wherever it is whole, or the beginning of a longer one.
func replacePath(text, old, with string) string {
	var out strings.Builder
	for at := findWhole(text, old); at >= 0; at = findWhole(text, old) {
		out.WriteString(text[:at] + with)
		text = text[at+len(old):]
	}
	return out.String() + text
}

// findWhole returns the offset of a name that is not part of a longer name; -1: there is none.
func findWhole(text, name string) int {
	for from := 0; ; {
		at := strings.Index(text[from:], name)
		if at < 0 {
			return -1
		}
		at += from
		from = at + len(name)
		if (at == 0 || !isAlnum(text[at-1]) && name[0] == '/' || !inName(text[at-1])) && (from == len(text) || !inName(text[from])) {
			return at
		}
	}
}

func isAlnum(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

func inName(c byte) bool { return isAlnum(c) || strings.IndexByte("-_.@%", c) >= 0 }

// isPath says whether the source of a volume or a credential is a path, and not a name.
func isPath(source string) bool {
	return strings.HasPrefix(source, ".") || strings.Contains(source, "/") ||
		len(source) > 1 && source[0] == '%' && strings.IndexByte("CdDEfhLStTVyY", source[1]) >= 0
}

// checkBundled refuses a plain service's files that name a directory which was renamed. Those of
// a container name paths in the container.
func (r *renamer) checkBundled(files []bundle.File, contents map[unit.Hash][]byte) {
	if r.runsContainer {
		return
	}
	for _, f := range files {
		for _, old := range slices.Sorted(maps.Keys(r.managed)) {
			text := string(contents[f.Hash])
			if at := findWhole(text, old); at >= 0 && old[0] == '/' {
				r.problems = append(r.problems, unit.SyntaxError{
					Line: r.lineNaming(f.Path),
					What: fmt.Sprintf("./%s:%d names %s, which becomes %s, and --as doesn't change bundled files", f.Path, 1+strings.Count(text[:at], "\n"), old, r.managed[old]),
					Fix:  "move that path into the unit file, or replace the file in an overlay directory",
				})
			}
		}
	}
}

// lineNaming is the first line that names a bundled file, or else 1.
func (r *renamer) lineNaming(file string) (line int) {
	r.file.Each(func(_, _ string, v unit.Value) {
		if line == 0 && strings.Contains(r.fixed(v.Text), "./"+file) {
			line = v.Line
		}
	})
	return cmp.Or(line, 1)
}
