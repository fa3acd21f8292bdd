package pull

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/envfile"
)

// environment is what a unit sets for its service, NAME=VALUE each: by Environment=, then by
// EnvironmentFile=. What only systemd can expand, such as %h, is left out. So is a file that
// can't be read: if the unit needs it, systemd says so at the start.
func environment(u unit.Name, f *unit.File) (env []string) {
	for _, v := range f.Values("Service", "Environment") {
		_, words, err := unit.SplitCommand("env " + v.Text) // it is quoted like the arguments of a command
		if err != nil {
			continue // systemd will say so
		}
		for _, word := range words[1:] {
			if entry, err := u.Expand(word); err == nil {
				env = append(env, entry)
			}
		}
	}
	for _, v := range f.Values("Service", "EnvironmentFile") {
		pattern, err := u.Expand(strings.TrimPrefix(v.Text, "-"))
		if err != nil {
			continue
		}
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
