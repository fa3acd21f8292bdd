package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/oom"
)

func (a *app) cleanup(args []string) error {
	unit := ""
	rest, err := parse([]flag{{long: "unit", text: text(&unit), arg: "UNIT"}}, args, true)
	if err != nil {
		return err
	}
	if unit == "" || len(rest) > 0 {
		return usageError{errors.New("which unit? write cleanup --unit UNIT")}
	}
	os.Remove(a.oneOffSocket(unit)) // if its client never came
	own, unlisted := a.dir.OfUnit(unit)
	defer a.cleanNetwork(own.Containers)
	defer a.dir.EndHooks()
	code := exitOfUnit(os.Getenv("EXIT_CODE"), os.Getenv("EXIT_STATUS"))
	if stoppedCleanly(unit, own.Containers, code) {
		if err := exec.Command("systemctl", "reset-failed", "--", unit).Run(); err != nil {
			fmt.Fprintf(a.stderr, "%s: cleanup: note: %s was stopped cleanly, but will be shown as failed: systemctl reset-failed: %v\n", a.name, unit, err)
		}
	}
	if err := countCrash(unit, own.Containers, code); err != nil {
		fmt.Fprintf(a.stderr, "%s: cleanup: warning: its restarts are not slowed down: %v\n", a.name, err)
	}
	if code == runtime.ExitNotFound {
		a.explainNotFound(own.Containers)
	}
	return errors.Join(unlisted, a.cleanPods(own.Containers), a.dir.CleanUp(own, code, a.noteKills(unit, code)))
}

// cleanNetwork takes a unit's containers off the bridge.
func (a *app) cleanNetwork(own []*runtime.Container) {
	if len(own) == 0 { // whoever removed them may have been killed before it came to the bridge
		a.tidyNetwork()
	}
	for _, c := range own {
		a.leaveBridge(c.ID)
	}
}

// explainNotFound says what nsrun run would have said about the exit code, had it stayed.
func (a *app) explainNotFound(own []*runtime.Container) {
	for _, c := range own {
		if c.Live != nil || !c.Ended.IsZero() {
			continue
		}
		if hint := runtime.LineEndHint(c.Record, runtime.ExitNotFound); hint != "" {
			fmt.Fprintf(a.stderr, "%s: run %s: %s\n", a.name, c.Name, hint)
		}
	}
}

// stoppedCleanly says whether a unit that systemd calls failed has only ended as it
// was asked to, with code as the exit code of its main process.
func stoppedCleanly(unit string, own []*runtime.Container, code int) bool {
	if result := os.Getenv("SERVICE_RESULT"); result != "exit-code" && result != "signal" {
		return false
	}
	if isStopCode(own, code) {
		return beingStopped(unit)
	}
	// Where the main process is not to blame, or there is none yet, the failure is that of
	// a command around it, and is not a failure when the stop ended that command.
	how := os.Getenv("EXIT_CODE")
	deaf := how == "killed" && os.Getenv("EXIT_STATUS") == "INT" // see exitOfUnit
	if how != "" && code != 0 && !deaf || !beingStopped(unit) {
		return false
	}
	commands, err := exec.Command("systemctl", "show", "--property=ExecStartPre,ExecStartPost", "--", unit).Output()
	return err == nil && interrupted(string(commands))
}

// interrupted says whether one of a unit's commands, as systemctl shows them, ended
// by a signal that asks it to stop, or said by its exit code that it did.
func interrupted(commands string) bool {
	for part := range strings.SplitSeq(commands, "code=") {
		how, rest, _ := strings.Cut(part, " ; status=")
		status, _, _ := strings.Cut(rest, " ")
		switch how + " " + status {
		case "killed 1/HUP", "killed 2/INT", "killed 13/PIPE", "killed 15/TERM", "exited 130", "exited 143":
			return true
		}
	}
	return false
}

// goUnhandled is the exit code of a Go program that is the first process of its
// container when a signal comes that it doesn't handle: the signal itself can't end it.
const goUnhandled = 2

// isStopCode says whether code may be what a unit's program ends with when it is
// asked to stop and doesn't handle that.
func isStopCode(own []*runtime.Container, code int) bool {
	switch code {
	case goUnhandled, runtime.ExitSignal + int(unix.SIGINT), runtime.ExitSignal + int(unix.SIGTERM):
		return true
	}
	return slices.ContainsFunc(own, func(c *runtime.Container) bool {
		sig, err := runtime.ParseSignal(c.StopSignal)
		return err == nil && code == runtime.ExitSignal+int(sig)
	})
}

// beingStopped says whether a unit ends because somebody stops or restarts it. One
// that ends by itself has no such job.
func beingStopped(unit string) bool {
	jobs, err := exec.Command("systemctl", "list-jobs", "--no-legend", "--no-pager", "--full", "--plain").Output()
	return err == nil && hasStopJob(string(jobs), unit)
}

// isDeactivating also holds for a unit whose start has timed out, which has no stop job.
func isDeactivating(unit string) bool {
	state, _ := exec.Command("systemctl", "is-active", "--", unit).Output() // it fails for all states but one
	return strings.TrimSpace(string(state)) == "deactivating"
}

// hasStopJob reads lines of job, unit, type and state.
func hasStopJob(jobs, unit string) bool {
	for line := range strings.Lines(jobs) {
		if f := strings.Fields(line); len(f) == 4 && f[1] == unit && (f[2] == "stop" || strings.HasSuffix(f[2], "restart")) {
			return true
		}
	}
	return false
}

// exitOfUnit reads how systemd tells ExecStopPost= that the main process ended.
func exitOfUnit(code, status string) int {
	if code == "exited" {
		if n, err := strconv.Atoi(status); err == nil {
			return n
		}
		return -1
	}
	if sig, err := runtime.ParseSignal(status); status != "" && err == nil {
		if sig == unix.SIGINT {
			sig = unix.SIGKILL // see [runtime.Dir.Stop]: this is how a deaf first process ends
		}
		return runtime.ExitSignal + int(sig)
	}
	return -1
}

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
			fmt.Fprintf(a.stderr, "%s: cleanup: warning: this is not reported to the cluster: %v\n", a.name, err)
		}
	}
	return run.EndedRun
}
