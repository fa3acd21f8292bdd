package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/oom"
)

// noteKills records the processes that the kernel has killed for lack of memory in the run of
// a unit that is ending, and says whether that may have ended it. systemd doesn't tell with
// OOMPolicy=continue or cgroup v1. code is the exit code of the unit's main process.
func (a *app) noteKills(unit string, code int) (endedRun bool) {
	kills, _ := cgroup.OOMKills("self", unit)
	stopped := os.Getenv("EXIT_STATUS") == "INT" || os.Getenv("SERVICE_RESULT") == "timeout" // see exitOfUnit
	run := oom.Note{Kills: kills, EndedRun: kills > 0 && code == runtime.ExitSignal+int(unix.SIGKILL) && !stopped}
	if kills > 0 {
		fmt.Fprintf(a.stderr, "%s: cleanup: note: out of memory: processes of %s that the kernel has killed: %d\n", a.name, unit, kills)
	}
	if os.Geteuid() == 0 {
		if err := oom.SystemNotes.Add(unit, run); err != nil {
			fmt.Fprintf(a.stderr, "%s: cleanup: warning: the cluster won't learn of that: %v\n", a.name, err)
		}
	}
	return run.EndedRun
}
