package unitdir

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// IsUnitFile says whether a file's name is that of a unit, with its type, or of
// podman's Quadlet.
func IsUnitFile(base string) bool {
	name, err := unit.ParseName(base)
	return !strings.HasPrefix(base, ".") && (err == nil && string(name) == base || container.IsQuadlet(base))
}

// UnitOf is the unit that a file of that name makes: web.container makes web.service.
func UnitOf(base string) (unit.Name, error) {
	if name, ok := container.ServiceName(base); ok {
		return name, nil
	}
	return unit.ParseName(base)
}

// isType says whether a suffix, without its dot, is that of unit files.
func isType(suffix string) bool { return IsUnitFile("unit." + suffix) }

// IsDropInDirectory says whether a directory is named like one that holds drop-ins:
// web.service.d, or service.d.
func IsDropInDirectory(base string) bool {
	stem, ok := strings.CutSuffix(base, ".d")
	return ok && isType(stem[strings.LastIndexByte(stem, '.')+1:])
}

// isEnablingDirectory says whether a directory is one in which systemctl enable puts links.
func isEnablingDirectory(base string) bool {
	suffix := filepath.Ext(base)
	return slices.Contains([]string{".wants", ".requires", ".upholds"}, suffix) && IsUnitFile(strings.TrimSuffix(base, suffix))
}

// isVersionControl says whether a file or directory belongs to a version control system.
func isVersionControl(base string) bool {
	return slices.Contains([]string{".git", ".hg", ".svn", ".bzr", ".jj"}, base)
}

// isEditorState says whether a file is an editor's lock or swap file, or a file manager's
// metadata. None of them has a text that a person wrote.
func isEditorState(base string) bool {
	for _, pattern := range []string{".#*", ".*.sw[a-p]", ".*.un~", ".*.kate-swp", ".~lock.*#", ".DS_Store", "._*"} {
		if match, _ := filepath.Match(pattern, base); match {
			return true
		}
	}
	return false
}

// IsToolFile says whether a file or directory belongs to version control or to an editor,
// and so is no part of the directory that it is in.
func IsToolFile(base string) bool {
	backup := strings.HasSuffix(base, "~") || len(base) > 2 && base[0] == '#' && base[len(base)-1] == '#'
	return backup || base == ".idea" || base == ".vscode" || isVersionControl(base) || isEditorState(base)
}

// namedLikeUnit says whether the type of a unit is among a name's suffixes, in any case:
// web.SERVICE, web.service.txt, web.service~.
func namedLikeUnit(base string) bool {
	return slices.ContainsFunc(strings.Split(strings.ToLower(base), ".")[1:], func(suffix string) bool {
		if end := strings.IndexFunc(suffix, func(c rune) bool { return !unicode.IsLetter(c) }); end >= 0 {
			suffix = suffix[:end]
		}
		return isType(suffix) || suffix == "artifact" // a kind of Quadlet file that is not supported
	})
}

// writtenLikeUnit says whether a file begins with a section of a unit. Only files whose
// names leave that open are read: x.conf, a mistyped suffix, or none.
func writtenLikeUnit(path string) bool {
	base := strings.ToLower(filepath.Base(path))
	suffix := strings.TrimPrefix(filepath.Ext(base), ".")
	common := slices.Values([]string{"service", "socket", "timer", "target", "mount", "container", "volume", "network", "conf"})
	if suffix != "" && !strings.Contains(base, ".conf") && suggest.Word(suffix, common) == "" {
		return false
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(textfile.NewReader(f), 8<<10)) // what could be read decides
	for line := range strings.Lines(string(head)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		section := strings.Trim(line, "[]")
		return line[0] == '[' && (slices.Contains([]string{"Unit", "Install", "X-Cluster"}, section) || section != strings.ToLower(section) && isType(strings.ToLower(section)))
	}
	return false
}

// instanceFile is the path that an instance's own file would have beside its template's.
func instanceFile(template, instance string) string {
	suffix := filepath.Ext(template)
	return strings.TrimSuffix(template, suffix) + instance + suffix
}
