package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// PullEnvironment is where clusterd stores its own environment variables that concern
// pulls. With docker the daemon does all pulls of a machine, so they use the daemon's
// proxy. Here a unit with docker run, or a user in a shell, does the pull itself.
const PullEnvironment = "/run/nsrun/pull.env"

// pullVariables are the variables that say how to reach a registry, and as whom. Each kind is
// taken whole or not at all, so that one user's login isn't mixed with another's.
func pullVariables() [2][]string {
	return [...][]string{
		{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"},
		{"REGISTRY_AUTH_FILE", "DOCKER_CONFIG", "DOCKER_AUTH_CONFIG"},
	}
}

// SaveEnvironment writes those variables from environ (NAME=VALUE each) to file, which
// only root can read: a proxy may need a password. Without any there is no file.
func SaveEnvironment(file string, environ []string) error {
	names := slices.Concat(pullVariables()[0], pullVariables()[1])
	var kept strings.Builder
	for _, entry := range environ {
		if name, value, _ := strings.Cut(entry, "="); value != "" && slices.Contains(names, name) {
			kept.WriteString(entry + "\x00")
		}
	}
	if kept.Len() == 0 {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return atomicfile.WritePrivate(file, []byte(kept.String()))
}

// LoadEnvironment sets in this process what [SaveEnvironment] has written, except for
// the kinds of which a variable is already set, even if it is empty.
func LoadEnvironment(file string) error {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read clusterd's proxy and logins: %w", err)
	}
	isSet := func(name string) bool { _, set := os.LookupEnv(name); return set }
	entries := strings.Split(string(data), "\x00")
	for _, kind := range pullVariables() {
		if slices.ContainsFunc(kind, isSet) {
			continue
		}
		for _, entry := range entries {
			if name, value, _ := strings.Cut(entry, "="); slices.Contains(kind, name) {
				if err := os.Setenv(name, value); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
