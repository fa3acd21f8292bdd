package statedir

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ProcessWithin returns the ID of a process that uses a volume's directory; zero if none is seen. It
// finds the programs that the cluster doesn't know, such as a service of the machine itself.
func (d Dirs) ProcessWithin(volume string) int {
	dir, _ := d.Resolve(volume) // nobody uses a directory that can't be found
	if dir == "" {
		return 0
	}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err == nil && usesDirectory(filepath.Join("/proc", e.Name()), dir) {
			return pid
		}
	}
	return 0
}

// usesDirectory says that a process works in dir, has a file open there, or has got it from systemd.
// A process may end meanwhile, so errors mean no.
func usesDirectory(process, dir string) bool {
	ours, err := os.Stat(dir)
	if err != nil {
		return false
	}
	theirs, err := os.Stat(filepath.Join(process, "root", dir))
	if err != nil || !os.SameFile(ours, theirs) { // a container has its own files at that path
		return false
	}
	var paths []string
	links, _ := filepath.Glob(filepath.Join(process, "fd", "*"))
	for _, link := range append(links, filepath.Join(process, "cwd")) {
		target, _ := os.Readlink(link)
		paths = append(paths, target)
	}
	environment, _ := os.ReadFile(filepath.Join(process, "environ"))
	for variable := range strings.SplitSeq(string(environment), "\x00") {
		if list, found := strings.CutPrefix(variable, "STATE_DIRECTORY="); found {
			paths = append(paths, filepath.SplitList(list)...)
		}
	}
	return slices.ContainsFunc(paths, func(path string) bool { return isWithin(path, dir) })
}
