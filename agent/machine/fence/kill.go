package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/unit"
)

// KillNow is the Kill of a real machine. It asks the kernel for the units' processes: on a
// machine that stood still, systemd has a lot to do before it would get to it.
func KillNow(_ context.Context, units ...unit.Name) (ran []unit.Name, failed error) {
	killed := map[int]bool{}
	for more := true; more; { // until none was forked meanwhile
		groups, err := filepath.Glob("/proc/[0-9]*/cgroup")
		if err != nil {
			return ran, err
		}
		more = false
		for _, path := range groups {
			text, err := os.ReadFile(path)
			u := unitOf(string(text))
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path))) // in /proc, only processes begin with a digit
			// A process that is gone can't be read. For lack of descriptors or memory, one that runs can't either.
			if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
				failed = cmp.Or(failed, fmt.Errorf("find the unit of process %d: %w", pid, err))
			}
			if err != nil || killed[pid] || !slices.Contains(units, u) {
				continue
			}
			killed[pid], more = true, true
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				failed = errors.Join(failed, fmt.Errorf("kill process %d of %s: %w", pid, u, err))
			}
			if !slices.Contains(ran, u) {
				ran = append(ran, u)
			}
		}
	}
	return ran, failed
}

// unitOf is the unit of a process, given its /proc/PID/cgroup: the first group that is not a
// slice. Groups below it belong to a container. It is empty for a thread of the kernel.
func unitOf(groups string) unit.Name {
	for line := range strings.Lines(groups) {
		_, group, _ := strings.Cut(strings.TrimSpace(line), ":")
		path, isSystemds := strings.CutPrefix(group, "name=systemd:")
		if !isSystemds {
			path, isSystemds = strings.CutPrefix(group, ":")
		}
		for part := range strings.SplitSeq(path, "/") {
			if isSystemds && part != "" && !strings.HasSuffix(part, ".slice") {
				return unit.Name(strings.TrimPrefix(part, "_")) // cpu.service is _cpu.service there
			}
		}
	}
	return ""
}
