package agent

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/executable"
)

// nsrun takes the commands that podman generate systemd writes. No link leads from /usr/bin/podman to it,
// because podman's package must remain installable. So on a machine without podman, the drop-in repeats
// the unit's commands with nsrun as their program.

func isPodman(program string) bool { return path.Base(program) == "podman" }

// lacksPodman says whether the machine with this root has neither podman nor volumes of it. nsrun would
// start a container with empty volumes in the place of those.
func lacksPodman(root string) bool {
	hasProgram := slices.ContainsFunc(executable.SearchPath(), func(dir string) bool {
		_, err := os.Lstat(filepath.Join(root, dir, "podman"))
		return err == nil
	})
	volumes, _ := filepath.Glob(filepath.Join(root, "var/lib/containers/storage/volumes/*/_data")) // the pattern is valid
	return !hasProgram && len(volumes) == 0
}

// nsrunFor returns the path by which a drop-in calls a program that is nsrun, or that nsrun stands in for.
func nsrunFor(program string) string {
	if isPodman(program) {
		return container.Program
	}
	return program
}

// withoutPodman returns the lines that replace the commands of each key which calls podman.
func withoutPodman(f *unit.File, isNsrun func(program string) bool) (lines []string) {
	replace := func(words []string) {
		if len(words) == 0 {
			return
		}
		program := strings.TrimLeft(words[0], "@-:+!")
		if isPodman(program) && isNsrun(program) {
			words[0] = strings.TrimSuffix(words[0], program) + nsrunFor(program)
		}
	}
	for _, key := range slices.Concat([]string{"ExecStart"}, controls) {
		commands := []string{key + "="}
		callsPodman := false
		for _, v := range f.Values("Service", key) {
			command := container.ChangeWords(v.Text, replace)
			callsPodman = callsPodman || command != v.Text
			commands = append(commands, key+"="+command)
		}
		if callsPodman {
			lines = append(lines, commands...)
		}
	}
	return lines
}
