package agent

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/envfile"
)

// environmentFiles are the patterns of EnvironmentFile= in [Service].
func environmentFiles(u unit.Name, f *unit.File) (patterns []string) {
	for _, v := range f.Values("Service", "EnvironmentFile") {
		if pattern, err := u.Expand(strings.TrimPrefix(v.Text, "-")); err == nil {
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}

// readEnvironment returns what files set, NAME=VALUE each, in order. One that can't be
// read is left out: if the unit needs it, systemd says so at the start.
func readEnvironment(patterns []string) (env []string) {
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
				continue
			}
			if text, err := os.ReadFile(file); err == nil {
				env = append(env, envfile.Systemd(string(text))...)
			}
		}
	}
	return env
}
