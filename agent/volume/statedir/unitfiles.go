package statedir

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// unitDirs are where a machine has its own units. Those of the cluster are in /run/systemd/system.
func unitDirs() []string {
	return []string{
		"etc/systemd/system*", "usr/local/lib/systemd/system", "usr/lib/systemd/system", "lib/systemd/system",
		"run/systemd/generator*", "run/systemd/transient",
	}
}

// unitFileNaming returns a unit file or a drop-in of the machine itself that names a volume's directory;
// empty if there is none. Such a service may be stopped, so that no process shows its use.
func (d Dirs) unitFileNaming(volume string) string {
	dir, _ := unit.StateDirectoryOf(volume)
	name := strings.TrimPrefix(dir, "/var/lib/")
	mention := regexp.MustCompile(`(/var/lib|/var/lib/private|%S)/` + regexp.QuoteMeta(name) + `($|[^\w.-])`)
	for _, unitDir := range unitDirs() {
		for _, pattern := range []string{"*.service", "*.socket", "*.mount", "*.d/*.conf"} {
			files, _ := filepath.Glob(filepath.Join(d.Root, unitDir, pattern)) // the patterns are well formed
			for _, file := range files {
				if namesDirectory(file, name, mention) {
					return file
				}
			}
		}
	}
	return ""
}

// namesDirectory reads a file line by line, since package unit refuses files that systemd only warns of.
func namesDirectory(file, name string, mention *regexp.Regexp) bool {
	text, _ := os.ReadFile(file) // systemd can't load it either
	owner := unit.Name(filepath.Base(strings.TrimSuffix(file, ".d/"+filepath.Base(file))))
	overlaps := func(word string) bool { return mayOverlap(owner, word, name) }
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", " ")) {
		key, value, _ := strings.Cut(line, "=")
		key = strings.TrimSpace(key)
		switch {
		case strings.HasPrefix(key, "#"), strings.HasPrefix(key, ";"):
		case mention.MatchString(value):
			return true
		case key == "StateDirectory" && slices.ContainsFunc(strings.Fields(value), overlaps):
			return true
		}
	}
	return false
}

// mayOverlap says that a word of a unit's StateDirectory= can mean a directory, or one inside or above it.
func mayOverlap(owner unit.Name, word, name string) bool {
	word, _, _ = strings.Cut(strings.Trim(word, `"'`), ":")
	if full, err := owner.Expand(word); err == nil && !owner.IsTemplate() {
		word = full
	}
	theirs := strings.Split(path.Clean(word), "/")
	ours := strings.Split(name, "/")
	for i := range min(len(theirs), len(ours)) {
		fixed, _, varies := strings.Cut(strings.ReplaceAll(theirs[i], "%p", owner.Prefix()), "%")
		if ours[i] != fixed && !(varies && strings.HasPrefix(ours[i], fixed)) {
			return false
		}
	}
	return true
}
