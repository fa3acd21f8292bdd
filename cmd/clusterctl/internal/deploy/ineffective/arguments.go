package ineffective

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// argument is a word of a command that may be a relative path.
type argument struct {
	setting string
	line    int
	written string
	local   string // its path on this computer, if it begins at the unit file
}

// relativeArguments returns none for a service with WorkingDirectory=, which says where its paths begin.
func (f file) relativeArguments() (all []argument) {
	dirs := f.parsed.Values("Service", "WorkingDirectory")
	if len(dirs) > 0 && dirs[len(dirs)-1].Text != "" {
		return nil
	}
	for _, setting := range commandSettings {
		if setting[0] != "Service" {
			continue
		}
		for _, v := range f.parsed.Values(setting[0], setting[1]) {
			for _, path := range relativePaths(v.Text) {
				all = append(all, argument{setting[1], v.Line, path, filepath.Join(filepath.Dir(f.Path), path)})
			}
		}
	}
	return all
}

// relativePaths leaves out words such as "serve" and "db.service", which rarely mean a file.
func relativePaths(command string) (paths []string) {
	_, argv, err := unit.SplitCommand(command)
	if err != nil {
		return nil
	}
	switch filepath.Base(argv[0]) {
	case "docker", "podman", "nsrun": // the paths may be the image's, and package unit checks the flags
		return nil
	}
	for _, word := range argv[1:] {
		if strings.HasPrefix(word, "-") {
			_, word, _ = strings.Cut(word, "=")
		}
		if name, err := unit.ParseName(word); err == nil && string(name) == word {
			continue
		}
		if strings.ContainsAny(word, "./") && filepath.IsLocal(word) && filepath.Clean(word) != "." {
			paths = append(paths, word)
		}
	}
	return paths
}

// existingArguments returns the local paths of the arguments that exist next to their unit files.
func existingArguments(files []deploy.File) map[string]bool {
	existing := map[string]bool{}
	for _, source := range files {
		f, ok := parse(source)
		if !ok {
			continue
		}
		for _, a := range f.relativeArguments() {
			if exists(a.local) && exists(f.Path) { // a text from standard input has no directory
				existing[a.local] = true
			}
		}
	}
	return existing
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// localArguments warns of each argument that names a file which stays on this computer.
func (f file) localArguments(known Known) (warnings []string) {
	const format = "%s: %s=: %s is next to the unit file, but an argument does not travel to the machines; " +
		"add WorkingDirectory=./ to send that whole directory; see clusterctl help programs"
	for _, a := range f.relativeArguments() {
		if known.Paths[a.local] {
			warnings = append(warnings, fmt.Sprintf(format, f.Position(a.line), a.setting, a.written))
		}
	}
	return warnings
}
