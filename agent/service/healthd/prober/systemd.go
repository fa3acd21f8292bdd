package prober

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/linux/unitcgroup"
	"github.com/clusterd/clusterd/agent/service"
)

// Systemd is the [Manager] of a real machine.
type Systemd struct{}

// MainPID asks systemd only if the hint is no process of the unit, and the unit runs.
func (Systemd) MainPID(unit string, hint int) int {
	if unitcgroup.EventsOf(hint, unit) != "" {
		return hint
	}
	if _, err := os.Lstat("/run/systemd/units/invocation:" + unit); err != nil {
		return 0
	}
	out, _ := exec.Command("systemctl", "show", "--property=MainPID,ActiveState", "--", unit).Output() // it is asked again
	lines := strings.Fields(string(out))
	for _, line := range lines {
		if text, found := strings.CutPrefix(line, "MainPID="); found && slices.Contains(lines, "ActiveState=active") {
			pid, _ := strconv.Atoi(text)
			return pid
		}
	}
	return 0
}

// IsFrozen implements [Manager].
func (Systemd) IsFrozen(unit string, pid int) bool {
	events, _ := os.ReadFile(unitcgroup.EventsOf(pid, unit)) // the process may have ended
	return unitcgroup.IsFrozen(events)
}

// Restart implements [Manager].
func (Systemd) Restart(unit string) error {
	return service.Systemctl("--no-block", "try-restart", "--", unit)
}
